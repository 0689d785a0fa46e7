package redisbroker

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// gapFactor limits how many entries Acknowledged looks at: this many for each message that
// it may yield. Some entries can't be decoded.
const gapFactor = 10

// An entryID is the ID of an entry: milliseconds, and a sequence.
type entryID struct{ ms, seq uint64 }

func parseID(text string) (entryID, error) {
	msText, seqText, hasSeq := strings.Cut(text, "-")
	if !hasSeq {
		seqText = "0"
	}

	ms, msErr := strconv.ParseUint(msText, 10, 64)
	seq, seqErr := strconv.ParseUint(seqText, 10, 64)
	if msErr != nil || seqErr != nil {
		return entryID{}, fmt.Errorf("yekbar/broker/redisbroker: %q is not a position: use an entry's ID, such as 1700000000000-0", text)
	}
	return entryID{ms, seq}, nil
}

func (id entryID) String() string { return fmt.Sprintf("%d-%d", id.ms, id.seq) }

func (id entryID) before(other entryID) bool {
	return id.ms < other.ms || (id.ms == other.ms && id.seq < other.seq)
}

func (id entryID) next() entryID {
	if id.seq == math.MaxUint64 {
		return entryID{id.ms + 1, 0}
	}
	return entryID{id.ms, id.seq + 1}
}

// previous returns the ID just before id. 0-0 is the first ID.
func (id entryID) previous() entryID {
	switch {
	case id.seq > 0:
		return entryID{id.ms, id.seq - 1}
	case id.ms > 0:
		return entryID{id.ms - 1, math.MaxUint64}
	}
	return id
}

// Positions implements broker.Positioner. The stream is one partition. Its position is the
// first entry that is not acknowledged, or the ID after the last delivered one.
func (s *Source) Positions(ctx context.Context) (map[string]string, error) {
	at, err := s.position(ctx)
	if err != nil {
		return nil, err
	}
	s.backlog.Reached(s.config.Stream, "", at.String())
	return map[string]string{s.config.Stream: at.String()}, nil
}

// position asks the server for the group's position.
func (s *Source) position(ctx context.Context) (entryID, error) {
	reply, err := s.script(ctx, positionScript)
	if err != nil {
		err = cmp.Or(tooOld(ctx, s.client, s.config.Stream, err), err)
		return entryID{}, s.problem(err, "reading the position")
	}

	ids, err := list(reply)
	if err != nil || len(ids) != 2 {
		return entryID{}, s.problem(errReply, "reading the position")
	}

	// The position is the first pending entry. Without one, it follows the last delivered entry.
	if first, ok := ids[0].(string); ok {
		return parseID(first)
	}
	last, ok := ids[1].(string)
	if !ok {
		return entryID{}, s.problem(errReply, "reading the position")
	}
	id, err := parseID(last)
	return id.next(), err
}

// Acknowledged implements broker.Positioner. It leaves out messages that the stream no
// longer has, and those that can't be decoded.
func (s *Source) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	return func(yield func(*yekbar.Message, error) bool) {
		first := entryID{}
		if p := from[s.config.Stream]; p != "" {
			var err error
			first, err = parseID(p)
			if err != nil {
				yield(nil, err)
				return
			}
		}

		at, err := s.position(ctx)
		if err != nil {
			yield(nil, err)
			return
		}

		// All entries before the position are acknowledged. They are read in pages, the newest first.
		looksLeft := limit * gapFactor
		for limit > 0 && looksLeft > 0 && at != (entryID{}) {
			reply, err := call(ctx, s.client, "XREVRANGE", s.config.Stream, at.previous().String(), first.String(), "COUNT", min(limit, 100))
			if err != nil {
				yield(nil, s.problem(err, "reading acknowledged entries"))
				return
			}
			entries, err := parseEntries(reply)
			if err != nil {
				yield(nil, s.problem(err, "reading acknowledged entries"))
				return
			}
			if len(entries) == 0 {
				return
			}
			looksLeft -= len(entries)

			for _, e := range entries {
				at, err = parseID(e.id)
				if err != nil {
					yield(nil, err)
					return
				}
				if broker.BeforeWatermark(ctx, receivedAt(e.id)) {
					return
				}

				m, err := s.config.decode(e)
				if err != nil {
					continue // the worker declared it dead, because it can't be decoded
				}
				limit--
				if !yield(m, nil) || limit == 0 {
					return
				}
			}
		}
	}
}

// Rewind implements broker.Positioner. The group reads again from the position on,
// including pending entries, whose count of deliveries starts again. Trimmed entries do not
// come again.
func (s *Source) Rewind(ctx context.Context, positions map[string]string) error {
	position, ok := positions[s.config.Stream]
	if !ok {
		return fmt.Errorf("yekbar/broker/redisbroker: the positions have none of the stream %q: there is nothing to rewind to", s.config.Stream)
	}
	at, err := parseID(position)
	if err != nil {
		return err
	}

	_, err = s.script(ctx, rewindScript, at.String(), at.previous().String())
	if err != nil {
		return s.problem(err, "rewinding")
	}
	return nil
}
