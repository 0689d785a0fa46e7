package sqlbroker

import (
	"context"
	"strconv"

	"github.com/yekbar-go/yekbar/broker"
)

// Missing returns the range, from a position on, that a rewind can't deliver again. It is always
// uncertain, because other queues and rolled back transactions use up positions too. A queue
// never deletes a message that is not acknowledged.
func (s *Source) Missing(ctx context.Context, from map[string]string) ([]broker.Loss, error) {
	position, err := parsePosition(from[s.config.Queue])
	if err != nil || from[s.config.Queue] == "" {
		return nil, err
	}
	position = max(position, 1)

	oldest, err := s.outermost(ctx, "MIN", "")
	if err != nil || (oldest.Valid && oldest.Int64 <= position) {
		return nil, err
	}

	l := broker.Loss{
		Partition: s.config.Queue, From: strconv.FormatInt(position, 10), Uncertain: true,
		Cause: "the queue has no message there, and deletes acknowledged ones after the time of its option keep",
	}
	if oldest.Valid {
		l.To = strconv.FormatInt(oldest.Int64, 10)
	}
	return []broker.Loss{l}, nil
}
