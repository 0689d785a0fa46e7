package brokertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// workerCrashChecks let one worker after the other die, with the worker's defaults.
var workerCrashChecks = []check{
	{name: "a release that crashes at any message loses none", lease: true, run: func(e *env) {
		crashLoop(e, func(string) bool { return true })
	}},
	{name: "ten messages that crash their worker are not lost, and harm no other", lease: true, run: func(e *env) {
		crashLoop(e, func(id string) bool { return strings.HasSuffix(id, "5") })
	}},
}

const (
	// deaths is above the default delivery limit of every broker that has one.
	deaths = 25
	// silentEvery says how many deaths there are for each silent one, which takes seconds.
	silentEvery = 12
	// longestWait is the longest lease that a silent death waits for.
	longestWait = 5 * time.Second
)

// crashLoop publishes 100 messages. A worker dies when it handles one for which crashes
// returns true. After 25 deaths a good release runs.
func crashLoop(e *env, crashes func(id string) bool) {
	ids, store := e.publishKeyed(100), memtest.New()
	source := e.sources[0]
	for n := range deaths {
		l := &life{Source: source, db: &database{Store: store}}
		w := e.startWorker(reassigned(l, source), hasty{l.db}, l.handler(crashes), defaults)
		w.until(fmt.Sprintf("worker %d of %d handles a message that kills it. If the broker has none left, it has dropped them", n+1, deaths),
			func(worker.Stats) bool { return l.dead() })
		_ = w.stop() // a process that died returns nothing
		e.bury(source, n%silentEvery == 0)
		source = e.source()
	}

	db := &database{Store: store}
	w := e.startWorker(source, hasty{db}, applyAlways, defaults)
	var dead []string
	e.eventually("each message is applied or dead", func() (bool, error) {
		dead = dead[:0]
		for _, h := range db.held(e) {
			if h.State == yekbar.StateDead {
				dead = append(dead, h.MessageID)
			}
		}
		missing := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return db.effects(id) > 0 || slices.Contains(dead, id) })
		return len(missing) == 0, fmt.Errorf("%d messages are neither: %q", len(missing), missing)
	})
	w.end()
	for _, id := range ids {
		if !slices.Contains(dead, id) {
			e.wantAppliedOnce(db, id)
		} else if !crashes(id) || db.effects(id) > 0 {
			e.fail("message %q is dead, although it has killed no worker or took effect", id)
		}
	}
}

// bury ends the source of a dead worker, which has settled nothing since. After a silent
// death the leases run out, and Close gets no time to tell the broker anything. Otherwise
// Close hands the messages back at once. That only saves time: brokers count both alike.
func (e *env) bury(s broker.Source, silent bool) {
	ctx, cancel := context.WithCancel(e.ctx)
	defer cancel()
	if silent {
		cancel()
		if e.caps.Lease <= longestWait {
			<-time.After(e.caps.Lease)
		}
	}
	_ = s.Close(ctx) // without time, it may fail
}

// defaults restores the worker's defaults. The short grace time only ends a dead one sooner.
func defaults(c *worker.Config) {
	*c = worker.Config{Grace: time.Millisecond, TakesOver: c.TakesOver, Logger: c.Logger}
}

// A hasty database lets the time of a dead worker run out at once, which otherwise takes
// Config.StartTimeout. That is right while only one worker lives.
type hasty struct{ *database }

func (d hasty) Start(ctx context.Context, consumer, id string, _ time.Duration) (storage.Attempts, error) {
	return d.database.Start(ctx, consumer, id, 0)
}

func (d hasty) TakeDue(ctx context.Context, consumer string, limit int, _ time.Duration) ([]*yekbar.HeldMessage, error) {
	return d.database.TakeDue(ctx, consumer, limit, 0)
}

// A life is the source of a worker that can die. From then on, the worker reaches neither
// the broker nor its database.
type life struct {
	broker.Source
	db *database
}

func (l *life) dead() bool { return l.db.down.Load() }

func (l *life) handler(crashes func(id string) bool) handler {
	return func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		if crashes(m.ID) {
			<-time.After(20 * time.Millisecond) // the worker goes on fetching, as while its memory runs out
			l.db.down.Store(true)
		}
		if err := l.db.reach(); err != nil {
			return err
		}
		return apply(tx, m)
	}
}

func (l *life) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if l.dead() {
		return nil, broker.ErrOutage
	}
	ds, err := l.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = mortal{d, l}
	}
	return ds, err
}

// Close does nothing. crashLoop closes the source.
func (l *life) Close(context.Context) error { return nil }

// A mortal is a delivery of a life.
type mortal struct {
	broker.Delivery
	life *life
}

func (d mortal) Ack(ctx context.Context) error    { return d.call(ctx, d.Delivery.Ack) }
func (d mortal) Extend(ctx context.Context) error { return d.call(ctx, d.Delivery.Extend) }

func (d mortal) Nack(ctx context.Context, delay time.Duration) error {
	return d.call(ctx, func(ctx context.Context) error { return d.Delivery.Nack(ctx, delay) })
}

func (d mortal) call(ctx context.Context, f func(context.Context) error) error {
	if d.life.dead() {
		return broker.ErrClosed
	}
	return f(ctx)
}
