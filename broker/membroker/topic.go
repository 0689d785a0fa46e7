package membroker

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// All types, fields and functions of this file are protected by Broker.mu.

type topic struct {
	name       string
	all        []*entry
	done       int // all entries before this index are acked or exhausted
	trimmed    int // Trim has removed the entries before this index
	counts     Counts
	generation int // how often Recreate has replaced the topic
}

// An entry is one published message.
type entry struct {
	topic     *topic
	message   *yekbar.Message // nil if PublishRaw published it
	raw       []byte
	published time.Time
	number    int // in its topic, from 1
	state     state
	attempts  int
	due       time.Time // while it is waiting: not delivered before this time
	delivery  *delivery // the current one, while it is held or ackedBehind
	repeats   int       // how often it is still delivered again although it was acknowledged
	repeated  bool      // the fault Repeat was already applied
}

type state uint8

const (
	waiting state = iota
	held
	ackedBehind // with Capabilities.AckInOrder: acknowledged, but an earlier delivery is not
	acked
	exhausted
)

// set changes the state and counts how many entries are held.
func (e *entry) set(s state, d *delivery) {
	c := &e.topic.counts
	if e.state == held {
		c.Held--
	}
	if s == held {
		c.Held++
		c.MostHeld = max(c.MostHeld, c.Held)
	}
	e.state = s
	e.delivery = d
}

// skipDone moves done forward.
func (t *topic) skipDone() {
	for t.done < len(t.all) && (t.all[t.done].state == acked || t.all[t.done].state == exhausted) {
		t.done++
	}
}

// commitPrefix makes acknowledgements final up to the first entry that is not
// acknowledged.
func (t *topic) commitPrefix() {
	for _, e := range t.all[t.done:] {
		switch e.state {
		case ackedBehind:
			e.set(acked, nil)
		case acked, exhausted:
		default:
			t.skipDone()
			return
		}
	}
	t.skipDone()
}

// next returns up to limit entries that can be delivered, in the order that the
// broker keeps.
func (b *Broker) next(t *topic, limit int, now time.Time) []*entry {
	t.skipDone()
	var ready []*entry
	for _, e := range t.all[max(t.done, t.trimmed):] {
		if e.state == waiting && !e.due.After(now) {
			ready = append(ready, e)
			if b.config.Capabilities.Order == broker.Total && len(ready) == limit {
				return ready
			}
		}
	}

	switch b.config.Capabilities.Order {
	case broker.Unordered:
		b.random.Shuffle(len(ready), func(i, j int) { ready[i], ready[j] = ready[j], ready[i] })
	case broker.PerKey:
		ready = b.shuffleKeys(ready)
	}
	return ready[:min(limit, len(ready))]
}

// shuffleKeys shuffles entries but keeps the order within each ordering key.
func (b *Broker) shuffleKeys(es []*entry) []*entry {
	byKey := map[string][]*entry{}
	keys := make([]string, len(es))
	for i, e := range es {
		if e.message != nil {
			keys[i] = e.message.OrderingKey
		}
		byKey[keys[i]] = append(byKey[keys[i]], e)
	}

	// Only the keys are shuffled. Each place then gets the next entry of its key.
	b.random.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	shuffled := make([]*entry, len(es))
	for i, k := range keys {
		shuffled[i] = byKey[k][0]
		byKey[k] = byKey[k][1:]
	}
	return shuffled
}

// release lets a held entry be delivered again after delay, or drops it if it was
// delivered as often as Capabilities.MaxAttempts allows.
func (b *Broker) release(e *entry, delay time.Duration) {
	if limit := b.config.Capabilities.MaxAttempts; limit > 0 && e.attempts >= limit {
		e.set(exhausted, nil)
		e.topic.skipDone()
		return
	}

	e.set(waiting, nil)
	e.due = time.Now().Add(delay)
	if delay > 0 {
		time.AfterFunc(delay, func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.wake()
		})
	}
	b.wake()
}
