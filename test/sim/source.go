package sim

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
)

// A subscription is the broker and the database of a consumer. name is also its topic.
type subscription struct {
	name   string
	caps   broker.Capabilities
	broker *membroker.Broker
	turn   chan struct{} // with key affinity: full while a process gets the messages
	db     *Database     // a restore replaces it, under the world's lock
}

func (w *world) newSubscription(name string, caps broker.Capabilities, db *Database) *subscription {
	return &subscription{name, caps, membroker.New(membroker.Config{Capabilities: caps, Seed: w.random.Uint64()}), make(chan struct{}, 1), db}
}

func (s *subscription) positioner() broker.Positioner {
	return s.broker.Source(s.name).(broker.Positioner)
}

// A source is a subscription as one process reaches it.
type source struct {
	broker.Positioner
	*subscription
	p *process

	// The world's lock guards these.
	connection broker.Source // nil while it waits for its turn
	pin        *pin          // of the last connection; nil without that feature
	receiving  bool
	received   time.Time // the last delivery
}

func (p *process) subscribe(to *subscription) *source {
	// A forgotten rename also changes the subscription, so no acknowledged message shows it.
	if to == p.world.orders && p.release.name[consumerRole] == undeclared {
		caps := to.caps
		caps.Subscription += " renamed"
		to = p.newSubscription(to.name, caps, to.db)
	}

	s := &source{Positioner: to.positioner(), subscription: to, p: p}
	p.sources = append(p.sources, s)
	return s
}

func (s *source) Capabilities() broker.Capabilities {
	caps := s.caps
	if s.p.lacksPlaces() {
		caps.StableID = false
	}
	return caps
}

func (s *source) QueueIDs() []string { return s.Positioner.(broker.Distinct).QueueIDs() }

func (s *source) Acknowledged(ctx context.Context, from map[string]string, limit int) iter.Seq2[*yekbar.Message, error] {
	read := func(ctx context.Context) iter.Seq2[*yekbar.Message, error] {
		return s.Positioner.Acknowledged(ctx, from, limit)
	}
	return func(yield func(*yekbar.Message, error) bool) {
		for m, err := range list(ctx, s.p, receives, "list-acknowledged", read) {
			if err == nil && s.p.keepsContents() {
				m.Resend = notDelivered
			}
			if !yield(m, err) {
				return
			}
		}
	}
}

// keepsContents reports whether nobody erases or corrects a message whose Config.ID has failed.
// A worker that starts can recognise it only by its content.
func (c *config) keepsContents() bool { return !c.on["erase"] }

func (s *source) Rewind(ctx context.Context, to map[string]string) error {
	return do(ctx, s.p, sends, fmt.Sprint("rewind ", to), func(ctx context.Context) error { return s.Positioner.Rewind(ctx, to) })
}

func (s *source) Drained(ctx context.Context) (bool, error) {
	return call(ctx, s.p, receives, "read-backlog", s.Positioner.(interface {
		Drained(context.Context) (bool, error)
	}).Drained)
}

func (s *source) Backlog(ctx context.Context) (func(context.Context) (bool, error), error) {
	done, err := call(ctx, s.p, receives, "note-backlog", s.Positioner.(interface {
		Backlog(context.Context) (func(context.Context) (bool, error), error)
	}).Backlog)
	s.p.locked(s.p.addTraffic)
	return func(ctx context.Context) (bool, error) { return call(ctx, s.p, receives, "read-backlog", done) }, err
}

func (s *source) Close(context.Context) (err error) {
	s.p.locked(func() {
		s.breakConnection()
		s.pin.end()
		if s.connection != nil && !s.p.dead {
			err = s.connection.Close(background)
		}
	})
	return err
}

// breakConnection gives the turn to another process, which gets all unsettled messages
// again. A broker with leases notices nothing. It needs the lock.
func (s *source) breakConnection() {
	if s.caps.KeyAffinity && s.connection != nil {
		_ = s.connection.Close(background) // it fails only in an outage of membroker's own
		s.connection = nil
		s.lapsePin()
		<-s.turn
	}
}

func (s *source) Receive(ctx context.Context, limit int) (ds []broker.Delivery, err error) {
	p := s.p
	var connection broker.Source
	p.locked(func() { s.receiving, connection = true, s.connection })
	defer p.locked(func() { s.receiving = false })
	if connection == nil {
		if s.caps.KeyAffinity {
			select {
			case s.turn <- struct{}{}:
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		connection = s.broker.Source(s.name)
		p.locked(func() {
			s.connection = connection
			s.takePin()
		})
	}
	ds, err = call(context.WithoutCancel(ctx), p, receives, "receive", func(context.Context) ([]broker.Delivery, error) {
		ds, err := connection.Receive(ctx, limit)
		p.locked(func() { p.countDeliveries(s.subscription, ds) })
		return ds, err
	})
	p.locked(func() {
		// A silent call ends at its own time limit, and that error equals the one of an expired ctx.
		// It is still an outage: the missing answer may have had deliveries.
		onlyInterrupted := errors.Is(err, ctx.Err()) && !errors.Is(err, broker.ErrOutage)
		if err != nil && !onlyInterrupted {
			s.breakConnection()
			err = broker.ErrOutage
		}
		for i, d := range ds {
			ds[i] = s.delivered(d)
		}
	})
	return ds, err
}

// A delivery is one that a process has.
type delivery struct {
	broker.Delivery
	broker.Stamped
	from      *source
	pin       *pin // nil without that feature
	it        *item
	at        time.Time
	givenBack bool // without a delay
	settled   bool
}

func (d *delivery) lost() bool {
	select {
	case <-d.Lost():
		return true
	default:
		return false
	}
}

// itemIn needs the lock.
func (w *world) itemIn(d broker.Delivery) *item {
	if m, err := d.Message(); err == nil {
		return w.itemNamed(string(m.Payload))
	}
	return w.items[string(d.Raw())]
}

// delivered notes a delivery. If the broker lets it overtake an earlier message that the
// database doesn't know, the worker can't keep that order. It needs the lock.
func (s *source) delivered(inner broker.Delivery) *delivery {
	p := s.p
	d := &delivery{Delivery: inner, Stamped: inner.(broker.Stamped), from: s, pin: s.pin, it: p.itemIn(inner), at: time.Now()}
	s.received = d.at
	p.log("%s: receives %s", p.name, d.it.name)
	if !p.on["push"] { // a user's client knows of no pause; its messages wait in package push
		p.checkNotPaused(d.it)
	}
	if d.it.name == inherited {
		p.violate("twice", "%s gets a message that another program has applied", p.name)
	}
	p.deliveries[d.it.id] = append(p.deliveries[d.it.id], d)
	for a := d.it.before; a != nil; a = a.before {
		overtaken := !a.held && a.done == 0 && !a.excused
		for _, other := range p.deliveries[a.id] {
			overtaken = overtaken && (other.from != s || other.givenBack || other.lost())
		}
		if overtaken {
			p.log("the broker lets %s overtake %s", d.it.name, a.name)
			a.excused = true
		}
	}
	return d
}

func (d *delivery) send(ctx context.Context, what string, serve func(context.Context) error) error {
	d.from.p.locked(func() { d.settled = true })
	err := do(ctx, d.from.p, sends, what, serve)
	if err != nil && !d.lost() {
		d.from.p.locked(d.from.breakConnection)
	}
	return err
}

func (d *delivery) Ack(ctx context.Context) error {
	d.from.p.locked(func() { d.from.p.checkDurable(d.it, d.from.db) })
	return d.send(ctx, "acknowledge "+d.it.name, d.Delivery.Ack)
}

func (d *delivery) Nack(ctx context.Context, delay time.Duration) error {
	d.from.p.locked(func() {
		// The worker lets a message go just before it calls Nack. One that the broker has
		// delivered in this instant may have come in between, and overtakes it.
		if d.givenBack = delay == 0; d.givenBack && time.Since(d.from.received) == 0 && d.at.Before(d.from.received) {
			d.it.excused = true
		}
	})
	return d.send(ctx, fmt.Sprintf("give-back %s for %v", d.it.name, delay), func(ctx context.Context) error { return d.Delivery.Nack(ctx, delay) })
}

// Extend takes no time, and meets only outages.
func (d *delivery) Extend(ctx context.Context) error {
	p := d.from.p
	err := p.wait(ctx, 0)
	p.locked(func() {
		if p.down("broker") {
			err = broker.ErrOutage
		}
	})
	if err != nil {
		return err
	}
	return d.Delivery.Extend(ctx)
}
