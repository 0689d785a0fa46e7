package redisbroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged. yekbar recover
// waits for that.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	at, err := s.position(ctx)
	if err != nil {
		return false, err
	}
	v, err := call(ctx, s.client, "XREVRANGE", s.config.Stream, "+", at.String(), "COUNT", 1)
	if err != nil {
		return false, s.problem(err, "reading the backlog")
	}
	entries, err := parseEntries(v)
	if err != nil {
		return false, s.problem(err, "reading the backlog")
	}
	return len(entries) == 0, nil
}
