package natsbroker

import "context"

// A stream with another creation time is usually a new one, in which earlier positions mean
// nothing. But a mirror, and a stream that was restored from a backup, keep the sequences and the
// times of their messages. Positions in the original hold for the messages that were copied.

// isCopy reports whether the stream has its first messages, with their sequences, from another one.
func (s snapshot) isCopy() bool {
	olderMessages := s.stream.State.Msgs > 0 && s.stream.State.FirstTime.Before(s.stream.Created)
	return olderMessages || s.stream.Config.Mirror != nil
}

// positionInCopy returns the position in a copy for seq, a position in its original. That is never
// after the copy's first own message: the original had other messages at those sequences.
func (s *Source) positionInCopy(ctx context.Context, seq uint64, now snapshot) (uint64, error) {
	state := now.stream.State
	end := min(seq, state.LastSeq+1)
	if now.stream.Config.Mirror != nil || state.LastTime.Before(now.stream.Created) {
		return end, nil
	}

	stream, err := s.js.Stream(ctx, s.config.Stream)
	if err != nil {
		return 0, problem(s.js, err, "stream %q", s.config.Stream)
	}
	return s.firstStoredFrom(ctx, stream, now.stream.Created, end)
}
