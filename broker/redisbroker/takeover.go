package redisbroker

import "context"

// DeliversBefore reports whether the group would get an entry from before these positions. A
// worker asks that for the positions at which it took the group over.
func (s *Source) DeliversBefore(ctx context.Context, positions map[string]string) (bool, error) {
	text, ok := positions[s.config.Stream]
	if !ok {
		return false, nil
	}
	border, err := parseID(text)
	if err != nil {
		return false, err
	}
	at, err := s.position(ctx)
	if err != nil || !at.before(border) {
		return false, err
	}

	const doing = "reading the entries before the takeover"
	v, err := call(ctx, s.client, "XREVRANGE", s.config.Stream, border.previous().String(), at.String(), "COUNT", 1)
	if err != nil {
		return false, s.problem(err, doing)
	}
	entries, err := parseEntries(v)
	if err != nil {
		return false, s.problem(err, doing)
	}
	return len(entries) > 0, nil
}
