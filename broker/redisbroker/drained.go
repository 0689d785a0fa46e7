package redisbroker

import (
	"context"
)

// Drained reports whether every message of the subscription is acknowledged.
func (s *Source) Drained(ctx context.Context) (bool, error) {
	id, err := s.lastWaiting(ctx, "+")
	return err == nil && id == "", err
}

// Backlog notes where the stream ends now. Its result reports whether all messages up to there are
// acknowledged. yekbar recover waits for that.
func (s *Source) Backlog(ctx context.Context) (done func(context.Context) (bool, error), err error) {
	last, err := s.lastWaiting(ctx, "+")
	return func(ctx context.Context) (bool, error) {
		if last == "" {
			return true, nil
		}
		id, err := s.lastWaiting(ctx, last)
		return err == nil && id == "", err
	}, err
}

// lastWaiting returns the ID of the last entry from the group's position up to an ID, or "".
func (s *Source) lastWaiting(ctx context.Context, upTo string) (string, error) {
	at, err := s.position(ctx)
	if err != nil {
		return "", err
	}
	v, err := call(ctx, s.client, "XREVRANGE", s.config.Stream, upTo, at.String(), "COUNT", 1)
	if err != nil {
		return "", s.problem(err, "reading the backlog")
	}
	entries, err := parseEntries(v)
	if err != nil || len(entries) == 0 {
		return "", s.problem(err, "reading the backlog")
	}
	return entries[0].id, nil
}
