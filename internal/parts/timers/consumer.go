package timers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/parts/progress"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// mostMarks limits the marks of a consumer that is far behind.
const mostMarks = 64

// A consumer is one that timers wait for.
//
// Under traffic its broker is never empty. So when a timer is due, the consumer notes its present
// backlog as a mark. The timer may fire when that backlog is handled, whatever has arrived since.
type consumer struct {
	name    string
	store   storage.Backend
	workers []progress.Worker
	marks   []*backlogMark // the oldest first
}

// A backlogMark stands for all messages that had arrived at a time.
type backlogMark struct {
	at       time.Time          // by the database's clock
	backlogs []progress.Backlog // one for each worker

	// lastKeyless is the position of the newest parked message without a key, when the backlogs
	// were first handled. It is nil until then.
	lastKeyless *int64
}

// judge adds the verdicts about timers that must wait for this consumer. They were due at now.
func (c *consumer) judge(ctx context.Context, timers []*yekbar.HeldMessage, now time.Time, verdicts map[*yekbar.HeldMessage]verdict) error {
	// A message goes from the broker to the database, so the broker is asked first.
	handled, err := c.handledMarks(ctx, timers, now)
	if err != nil {
		c.marks = nil // a mark may be of a stream that no longer exists
		return fmt.Errorf("timers wait, because the backlog of consumer %q can't be read: %w", c.name, err)
	}

	var held heldKeys
	if len(handled) > 0 {
		if held, err = c.readHeldKeys(ctx, timers); err != nil {
			return err
		}
	}

	for _, h := range timers {
		m := firstFrom(handled, h.At)
		if m == nil || m.awaitsKeyless(held) {
			verdicts[h] = awaitsConsumer
			continue
		}
		if slices.ContainsFunc(keysOf(h), held.has) {
			verdicts[h] = max(verdicts[h], awaitsKey)
		}

		// From now on, this mark serves the timers of the older marks too.
		c.marks = slices.DeleteFunc(c.marks, func(other *backlogMark) bool { return other.at.Before(m.at) })
	}
	return nil
}

// handledMarks returns those marks of the timers whose messages have left the broker.
func (c *consumer) handledMarks(ctx context.Context, timers []*yekbar.HeldMessage, now time.Time) (handled []*backlogMark, err error) {
	byDueTime := func(a, b *yekbar.HeldMessage) int { return a.At.Compare(b.At) }
	for _, h := range slices.SortedFunc(slices.Values(timers), byDueTime) {
		if firstFrom(handled, h.At) != nil {
			continue
		}

		m := firstFrom(c.marks, h.At)
		if m == nil {
			if m, err = c.addMark(ctx, now); m == nil {
				return handled, err
			}
		}

		// Even a mark that was handled is asked again, because the consumer may be paused by now,
		// or its broker rewound.
		if isHandled, err := m.isHandled(ctx); !isHandled {
			return handled, err
		}
		handled = append(handled, m)
	}
	return handled, nil
}

// firstFrom returns the oldest mark that is not before a time, or nil.
func firstFrom(marks []*backlogMark, at time.Time) *backlogMark {
	for _, m := range marks {
		if !m.at.Before(at) {
			return m
		}
	}
	return nil
}

// addMark notes the present backlog. It returns nil if a worker can't know that.
func (c *consumer) addMark(ctx context.Context, now time.Time) (*backlogMark, error) {
	m := &backlogMark{at: now}
	for _, w := range c.workers {
		backlog, err := w.NoteBacklog(ctx)
		if backlog == nil {
			return nil, err
		}
		m.backlogs = append(m.backlogs, backlog)
	}

	// The oldest marks stay, because they are handled first.
	c.marks = append(c.marks[:min(len(c.marks), mostMarks-1)], m)
	return m, nil
}

func (m *backlogMark) isHandled(ctx context.Context) (bool, error) {
	for _, isHandled := range m.backlogs {
		if handled, err := isHandled(ctx); !handled {
			return false, err
		}
	}
	return true, nil
}

// awaitsKeyless reports whether a message of the mark is parked, and has no ordering key. Such a
// message may be about any timer.
func (m *backlogMark) awaitsKeyless(held heldKeys) bool {
	keyless, found := held.unordered[""]
	if m.lastKeyless == nil {
		m.lastKeyless = &keyless.Last
	}
	return found && keyless.First <= *m.lastKeyless
}

// heldKeys has the ordering keys of messages that the consumer has yet to apply.
type heldKeys struct {
	ordered   []string // parked, or dead and blocking their keys
	unordered map[string]storage.Positions
}

func (k heldKeys) has(key string) bool {
	_, found := k.unordered[key]
	return found || slices.Contains(k.ordered, key)
}

// readHeldKeys looks for held messages that have the keys of the timers, or no key.
func (c *consumer) readHeldKeys(ctx context.Context, timers []*yekbar.HeldMessage) (held heldKeys, err error) {
	var keys []string
	for _, h := range timers {
		keys = append(keys, keysOf(h)...)
	}
	slices.Sort(keys)
	keys = slices.Compact(keys)

	held.ordered, err = c.store.HeldKeys(ctx, c.name, storage.KeyFilter{Among: keys})
	if err != nil {
		return held, err
	}
	held.unordered, err = c.store.UnorderedKeys(ctx, c.name, append(keys, ""))
	return held, err
}

// keysOf returns the ordering keys of the messages that may move or cancel a timer: its own key,
// and that of the message which has set it.
func keysOf(h *yekbar.HeldMessage) []string {
	keys := []string{h.Message.OrderingKey}
	if key := h.Message.Header.Get(headers.TimerKey); key != "" {
		keys = append(keys, key)
	}
	return keys
}
