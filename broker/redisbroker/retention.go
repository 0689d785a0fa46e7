package redisbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// KeepsLonger returns a Risk if the stream has an entry that is older than d, and otherwise the
// zero Risk. A worker asks with the retention of its claims. A stream has no setting to compare
// with, because its producers trim it.
func (s *Source) KeepsLonger(ctx context.Context, d time.Duration) (broker.Risk, error) {
	progress, err := s.progress(ctx)
	if err != nil {
		return broker.Risk{}, s.problem(err, "reading the age of the first entry")
	}

	first := receivedAt(progress.first.String())
	if progress.length == 0 || first.IsZero() || time.Since(first) <= d {
		return broker.Risk{}, nil
	}
	return broker.Risk{
		Text: fmt.Sprintf("the stream %q has older entries", s.config.Stream),
		Mend: "trim the entries that all groups have acknowledged (XTRIM with MINID)",
	}, nil
}
