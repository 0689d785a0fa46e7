package sim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func (s store) OutboxQueue() outboxtable.Queue {
	return queue{s.Database.OutboxQueue(), s.p, new(time.Time), new(bool)}
}

// A queue is the outbox's table as one process reaches it.
type queue struct {
	outboxtable.Queue
	p         *process
	freeSince *time.Time // the relay has known of a free lane, and not called Lease; it needs the lock
	left      *bool      // it has called Leave since; it needs the lock
}

func (q queue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	q.p.locked(func() {
		*q.freeSince = time.Time{}
		*q.left = false
	})
	return call(ctx, q.p, writes, "lease-lanes", func(ctx context.Context) (outboxtable.Leases, error) { return q.Queue.Lease(ctx, relay, release, d) })
}

func (q queue) Leave(ctx context.Context, relay string) error {
	q.p.locked(func() {
		*q.left = true
		q.p.stoodAsideAt = time.Now()
		if q.p.ctx.Err() == nil {
			q.p.occurred("a relay stands aside")
		}
	})
	return do(ctx, q.p, writes, "leave-lanes", func(ctx context.Context) error { return q.Queue.Leave(ctx, relay) })
}

func (q queue) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	woken, err := call(ctx, q.p, writes, "wake-rows", func(ctx context.Context) (outboxtable.Woken, error) { return q.Queue.Wake(ctx, lanes) })
	q.p.locked(func() {
		switch since := *q.freeSince; {
		case *q.left: // it gives the other relays time; the check of progress covers that
		case since.IsZero() && woken.FreeLanes:
			*q.freeSince = time.Now()
		case !since.IsZero() && time.Since(since) > 2*time.Second && q.p.relayAtEase():
			q.p.violate("free lane", "%s has known of one for %v", q.p.name, time.Since(since))
		}
	})
	return woken, err
}

// relayAtEase reports whether the relay has got over its last fault. A slow call can last
// for a Lease. On SQLite, a handler can block it at any time. It needs the lock.
func (p *process) relayAtEase() bool {
	awake := p.thaw.Add(longestFreeze) // calls may still wait for an earlier, longer freeze
	return p.db.bySQL == nil && min(time.Since(p.troubledAt), time.Since(awake)) > p.relay.Lease+20*time.Second
}

// checkRelayHealth checks that a relay's problems end with their cause. It needs the lock.
func (p *process) checkRelayHealth(row storage.WorkerMinute) {
	// A slow try to open the publisher can last for 30 s, whatever the Lease is.
	atEase := p.relayAtEase() && time.Since(p.troubledAt) > 35*time.Second

	// A hang-up is an outage until the relay has found its cause.
	atEase = atEase && time.Since(p.hungUpAt) > 35*time.Second

	// A relay that stands aside publishes nothing. So it reports its outage until it has seen what
	// the other relays do, which can take a Lease and two looks.
	hasSeenOthers := time.Since(p.stoodAsideAt) > p.relay.Lease+45*time.Second

	if row.Kind == minutes.Relay && len(row.Problems) > 0 && atEase && hasSeenOthers && !p.db.isCopy {
		p.violate("relay's health", "%s reports %q without a cause", p.name, row.Problems)
	}
}

func (q queue) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	return call(ctx, q.p, reads, "list-rows", func(ctx context.Context) (outboxtable.Page, error) { return q.Queue.Next(ctx, lanes, after, limit) })
}

func (q queue) NextOf(ctx context.Context, lane outboxtable.Lane, key string, after int64, limit int) (outboxtable.Page, error) {
	return call(ctx, q.p, reads, "list-key", func(ctx context.Context) (outboxtable.Page, error) {
		return q.Queue.NextOf(ctx, lane, key, after, limit)
	})
}

func (q queue) LastPosition(ctx context.Context) (int64, error) {
	return call(ctx, q.p, reads, "last-position", q.Queue.LastPosition)
}

func (q queue) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	return call(ctx, q.p, reads, "list-backlog", func(ctx context.Context) (outboxtable.Page, error) {
		return q.Queue.NextComplete(ctx, lanes, after, last, limit)
	})
}

func (q queue) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	return call(ctx, q.p, reads, "read-rows", func(ctx context.Context) ([]*outboxtable.Row, error) { return q.Queue.Read(ctx, listed) })
}

func (q queue) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (int, error) {
	what, request := "settle", make([]outboxtable.Settled, len(settled)) // a copy, because it may be late
	for i, s := range settled {
		what += fmt.Sprintf(" %s (sent %v, dead %v)", s.Message.ID, s.Sent, s.Dead)
		row := *s.Row
		request[i], request[i].Row = s, &row
	}
	return call(ctx, q.p, writes, what, func(ctx context.Context) (int, error) {
		q.p.locked(func() { q.p.checkSettled(request) })
		return q.Queue.Settle(ctx, request, keep)
	})
}

func (q queue) Clean(ctx context.Context, keep time.Duration, limit int) (int, bool, error) {
	return call2(ctx, q.p, writes, "clean-rows", func(ctx context.Context) (int, bool, error) { return q.Queue.Clean(ctx, keep, limit) })
}

func (q queue) Stats(ctx context.Context) (outboxtable.Stats, error) {
	return call(ctx, q.p, reads, "count-rows", func(ctx context.Context) (outboxtable.Stats, error) {
		return q.Queue.Stats(ctx)
	})
}

func (q queue) StatsUpTo(ctx context.Context, limit int) (outboxtable.Stats, error) {
	return call(ctx, q.p, reads, "count-rows", func(ctx context.Context) (outboxtable.Stats, error) {
		return q.Queue.StatsUpTo(ctx, limit)
	})
}

func (q queue) Rows(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return list(ctx, q.p, reads, "show-rows", func(ctx context.Context) iter.Seq2[*outboxtable.Row, error] {
		return q.Queue.Rows(ctx, f)
	})
}

func (q queue) Heads(ctx context.Context, f outboxtable.Filter) iter.Seq2[*outboxtable.Row, error] {
	return list(ctx, q.p, reads, "show-rows", func(ctx context.Context) iter.Seq2[*outboxtable.Row, error] {
		return q.Queue.Heads(ctx, f)
	})
}

func (q queue) Retry(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return do(ctx, q.p, transactions, fmt.Sprint("retry-row ", position), func(ctx context.Context) error {
		return q.Queue.Retry(ctx, position, version, by)
	})
}

func (q queue) Discard(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error {
	return do(ctx, q.p, transactions, fmt.Sprint("discard-row ", position), func(ctx context.Context) error {
		return q.Queue.Discard(ctx, position, version, by)
	})
}

func (q queue) Restore(ctx context.Context, id string, by yekbar.Actor) error {
	return do(ctx, q.p, transactions, "restore-row "+id, func(ctx context.Context) error {
		return q.Queue.Restore(ctx, id, by)
	})
}

// A publisher is a destination of the relay.
type publisher struct{ p *process }

func (b publisher) KeepsOrder() bool            { return b.p.keepsOrder }
func (b publisher) MaxSize() int                { return 0 }
func (b publisher) Close(context.Context) error { return nil }

func (b publisher) Publish(ctx context.Context, ms []*yekbar.Message) error {
	p, ids := b.p, []string{}
	for _, m := range ms {
		ids = append(ids, m.ID)
	}
	err := do(ctx, p, sends, "publish "+strings.Join(ids, " "), func(context.Context) (err error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.hangsUp(ms) {
			return broker.ErrHungUp
		}
		result, failed := &broker.PublishError{Failed: map[int]error{}}, map[string]error{}
		for i, m := range ms {
			if failed[m.OrderingKey] == nil || m.OrderingKey == "" || !p.keepsOrder {
				failed[m.OrderingKey] = p.arrives(m)
			}
			if failed[m.OrderingKey] != nil {
				result.Failed[i], err = failed[m.OrderingKey], result
			} else {
				result.Confirmed = append(result.Confirmed, i)
			}
		}
		return err
	})
	p.locked(func() {
		// A destination that is down doesn't hang up.
		mayBeOutage := (p.down("broker") || p.down("topic")) && !errors.Is(err, broker.ErrHungUp)
		for _, id := range ids {
			if err != nil && !mayBeOutage {
				p.about(id).failures++ // it may be the message that breaks its receiver
			}
		}
	})
	return err
}

// arrives handles a message at the destination. It needs the lock.
func (p *process) arrives(m *yekbar.Message) error {
	it := p.items[string(m.Payload)]
	switch {
	case it == nil:
		p.violate("uncommitted", "%s was published", m.Payload)
		return nil
	case m.Topic == "b" && p.down("topic"):
		return broker.ErrOutage
	}
	p.checkNotPaused(it)
	p.checkNoCopy(it.name)
	if _, err := p.failure(it); err != nil {
		p.about(it.id).failures++
		return err
	}
	if it.done++; it.done == 1 {
		p.checkOrder(it)
	}
	if p.on["ledger"] { // it must apply the row once, however often the relay publishes it
		name := "c" + it.name[1:]
		if p.items[name] == nil {
			c := p.newItem("c", "", "flaky", "", "", "")
			c.name, c.id = name, name
			p.add(c, "unordered")
		}
		p.ledger.send(&yekbar.Message{ID: "c" + m.ID[1:], Topic: "ledger", Payload: []byte(name)})
	}
	return nil
}
