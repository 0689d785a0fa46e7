package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A troubledStore fails, or is slow, in the calls that a test names.
type troubledStore struct {
	*memtest.Store
	troubles sync.Map // by method, or "*": an error, locked, or a time.Duration
}

const (
	locked      = "the call waits until its trouble is deleted"
	deadSession = "the call waits until its context ends"
)

func (s *troubledStore) meet(ctx context.Context, method string) error {
	for {
		trouble, ok := s.troubles.Load(method)
		if !ok {
			trouble, _ = s.troubles.Load("*")
		}
		switch trouble := trouble.(type) {
		case nil:
			return nil
		case error:
			return trouble
		case time.Duration:
			wait.For(ctx, trouble)
			return ctx.Err()
		}
		if trouble == deadSession {
			<-ctx.Done()
		}
		if !wait.For(ctx, time.Second) {
			return ctx.Err()
		}
	}
}

func (s *troubledStore) Check(ctx context.Context) error { return s.meet(ctx, "Check") }

func (s *troubledStore) Register(ctx context.Context, r storage.Registration) error {
	if err := s.meet(ctx, "Register"); err != nil {
		return err
	}
	return s.Store.Register(ctx, r)
}

func (s *troubledStore) Attempt(ctx context.Context, cs []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	if err := s.meet(ctx, "Attempt"); err != nil {
		return nil, err
	}
	return s.Store.Attempt(ctx, cs, fn)
}

func (s *troubledStore) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if err := s.meet(ctx, "Hold"); err != nil {
		return false, err
	}
	return s.Store.Hold(ctx, h, version)
}

func (s *troubledStore) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	if err := s.meet(ctx, "TakeDue"); err != nil {
		return nil, err
	}
	return s.Store.TakeDue(ctx, consumer, limit, lease)
}

func (s *troubledStore) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	if err := s.meet(ctx, "Claim"); err != nil {
		return yekbar.Claimed{}, err
	}
	return s.Store.Claim(ctx, consumer, id)
}

func (s *troubledStore) Trail() trail.Reader { return claimByClaim{s.Store.Trail(), s} }

func (s *troubledStore) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	if err := s.meet(ctx, "Paused"); err != nil {
		return yekbar.Actor{}, false, err
	}
	return s.Store.Paused(ctx, consumer)
}

func (s *troubledStore) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	if err := s.meet(ctx, "Watermark"); err != nil {
		return storage.Window{}, err
	}
	return s.Store.Watermark(ctx, consumer, retention)
}

func (s *troubledStore) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	if err := s.meet(ctx, "Prune"); err != nil {
		return 0, false, err
	}
	if _, endless := s.troubles.Load("backlog"); endless {
		return 1, true, nil
	}
	return s.Store.Prune(ctx, consumer, limit)
}

func (s *troubledStore) SavePositions(ctx context.Context, consumer string, positions map[string]string) error {
	if err := s.meet(ctx, "SavePositions"); err != nil {
		return err
	}
	return s.Store.SavePositions(ctx, consumer, positions)
}

// A patient is a worker whose Health a test watches. Its leases can't be extended, so its
// messages can go to another worker.
type patient struct {
	t      *testing.T
	store  *troubledStore
	broker *membroker.Broker
	w      *worker.Worker
	stop   func() error
}

func examine(t *testing.T, name string, story func(p *patient)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, func(c *broker.Capabilities) { c.Lease, c.Extendable = 40*time.Second, false })
			story(&patient{t: t, store: &troubledStore{Store: l.store}, broker: l.broker})
		})
	})
}

// A patientSource gets no more messages once the trouble "elsewhere" is set.
type patientSource struct {
	broker.Source
	broker.Positioner
	store *troubledStore
}

func (patientSource) Unwrap() any { return nil }

func (s patientSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	for {
		ds, err := s.Source.Receive(ctx, limit)
		if _, elsewhere := s.store.troubles.Load("elsewhere"); !elsewhere || err != nil {
			return ds, err
		}
		for _, d := range ds {
			_ = d.Ack(ctx) // as the other worker does
		}
	}
}

func (p *patient) start(name string, c worker.Config) {
	consumer, err := yekbar.NewConsumer(name, p.store, func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		return p.store.meet(ctx, "handler")
	}, yekbar.Config{})
	if err != nil {
		p.t.Fatal(err)
	}
	source := p.broker.Source(topic)
	w, stop := startWorker(p.t, patientSource{source, source.(broker.Positioner), p.store}, consumer, c)
	stop = sync.OnceValue(stop)
	p.w, p.stop = w, stop
	p.t.Cleanup(func() { _ = stop() })
	runFor(time.Second)
}

// within waits until Health names a topic, or until it is nil if the topic is "".
func (p *patient) within(limit time.Duration, topic string) {
	p.t.Helper()
	for end := time.Now().Add(limit); !p.has(topic); runFor(time.Second) {
		if time.Now().After(end) {
			p.t.Fatalf("after %v, Health returns %v, want the topic %q", limit, p.w.Health(), topic)
		}
	}
}

func (p *patient) stays(long time.Duration, topic string) {
	p.t.Helper()
	for range long / time.Second {
		runFor(time.Second)
		if !p.has(topic) {
			p.t.Fatalf("Health has changed to %v, want the topic %q", p.w.Health(), topic)
		}
	}
}

func (p *patient) has(topic string) bool {
	if err := p.w.Health(); err != nil {
		return strings.Contains(err.Error(), `": `+topic+":")
	}
	return topic == ""
}

func (p *patient) pause() {
	if err := p.store.SetPaused(p.t.Context(), "inventory", true, operator); err != nil {
		p.t.Fatal(err)
	}
}

type sqlStateError string

func (e sqlStateError) Error() string    { return "SQLSTATE " + string(e) }
func (e sqlStateError) SQLState() string { return string(e) }

func TestEveryProblemEndsWithItsCause(t *testing.T) {
	type troubles = map[string]any
	denied, lockTimeout := yekbar.ErrEnvironment, fmt.Errorf("%w: %w", yekbar.ErrTransient, sqlStateError("55P03"))
	for _, test := range []struct {
		topic, cause string
		troubles     troubles
		seconds      int // until its end, with a lease or a retry delay
	}{
		{"hold", "a full disk", troubles{"Attempt": denied, "Hold": denied}, 65},
		{"hold", "a missing right", troubles{"handler": yekbar.Permanent(errors.New("bad")), "Hold": denied}, 65},
		{"database", "an outage", troubles{"*": yekbar.ErrUnavailable}, 20},
		{"database", "an outage of writes", troubles{"Attempt": yekbar.ErrUnavailable}, 20},
		{"destination", "an outage", troubles{"handler": &callerror.UnreachableError{Err: errors.New("refused")}}, 35},
		{"pool", "no connection", troubles{"Attempt": &yekbar.BusyError{Connections: 4}}, 65},
		{"parked", "a missing right", troubles{"TakeDue": denied}, 6},
		{"parked", "a lock", troubles{"TakeDue": locked}, 6},
		{"positions", "a missing right and an outage", troubles{"SavePositions": denied, "Attempt": yekbar.ErrUnavailable}, 20},
		{"positions", "a lock", troubles{"SavePositions": locked}, 3},
		{"prune", "a missing right and an outage", troubles{"Watermark": denied, "Attempt": yekbar.ErrUnavailable}, 80},
		{"prune", "a lock on the watermark", troubles{"Watermark": locked}, 2},
		{"prune", "a lock on claims", troubles{"Prune": locked}, 2},
		{"prune", "a lock timeout", troubles{"Watermark": lockTimeout}, 61},
	} {
		for _, then := range []string{"the message stays", "it goes elsewhere", "the consumer is paused"} {
			examine(t, test.topic+"/"+test.cause+"/"+then, func(p *patient) {
				p.store.troubles.Store("SavePositions", test.troubles["SavePositions"]) // before the first position
				p.start("inventory", worker.Config{NoMinutes: true})
				for method, trouble := range test.troubles {
					p.store.troubles.Store(method, trouble)
				}
				runFor(time.Minute)
				publish(p.t, p.broker, messages(1)...)
				p.within(70*time.Second, test.topic)
				p.stays(2*time.Minute, test.topic)
				switch then {
				case "it goes elsewhere":
					p.store.troubles.Store("elsewhere", true)
					runFor(41 * time.Second)
				case "the consumer is paused":
					p.pause()
					runFor(20 * time.Second)
				}
				for method := range test.troubles {
					p.store.troubles.Delete(method)
				}
				p.within(time.Duration(test.seconds)*time.Second, "")
				p.stays(10*time.Second, "")
			})
		}
	}
	examine(t, "broker/the consumer is paused", func(p *patient) {
		p.start("inventory", worker.Config{})
		p.broker.SetOutage(true)
		p.within(15*time.Second, "broker")
		p.stays(2*time.Minute, "broker")
		p.pause()
		runFor(3 * time.Second)
		p.broker.SetOutage(false)
		p.within(time.Second, "")
	})
	examine(t, "database/it is silent, and no message comes", func(p *patient) {
		p.start("inventory", worker.Config{})
		p.store.troubles.Store("*", locked)
		p.within(46*time.Second, "database")
		p.stays(5*time.Minute, "database")
		p.store.troubles.Clear()
		p.within(3*time.Second, "")
	})
	examine(t, "prune/a long pass follows", func(p *patient) {
		p.store.troubles.Store("Prune", denied)
		p.start("inventory", worker.Config{})
		p.within(time.Second, "prune")
		p.store.troubles.Store("Prune", time.Second)
		p.store.troubles.Store("backlog", true)
		p.within(62*time.Second, "")
		p.stays(10*time.Minute, "")
	})
}

func (p *patient) wantReady(want bool) {
	p.t.Helper()
	if err := p.w.Ready(); err == nil != want {
		p.t.Fatalf("Ready returns %v, want ready: %v", err, want)
	}
}

func TestABlockedStartSaysSo(t *testing.T) {
	for _, method := range []string{"Check", "Register", "Watermark"} {
		examine(t, method, func(p *patient) {
			p.store.troubles.Store(method, locked)
			p.start("inventory", worker.Config{})
			p.wantReady(false)
			p.stays(10*time.Second, "")
			p.within(6*time.Second, "start")
			for range 200 {
				runFor(time.Second)
				if p.has("") {
					p.t.Fatal("the blocked worker is healthy again")
				}
			}
			p.store.troubles.Clear()
			p.within(3*time.Second, "")
			p.wantReady(true)
		})
	}
	for name, test := range map[string]struct {
		trouble any
		seconds int
	}{"an outage": {yekbar.ErrUnavailable, 2}, "endless conflicts": {yekbar.ErrTransient, 2}, "a dead session": {deadSession, 62}} {
		examine(t, name, func(p *patient) {
			p.store.troubles.Store("Watermark", test.trouble)
			p.start("inventory", worker.Config{})
			p.within(time.Minute, "database")
			p.stays(2*time.Minute, "database")
			p.store.troubles.Clear()
			runFor(time.Duration(test.seconds) * time.Second)
			p.wantReady(true)
		})
	}
}

func TestALongStartIsNoProblem(t *testing.T) {
	examine(t, "a rename", func(p *patient) {
		p.start("stock", worker.Config{})
		stopOld := p.stop
		p.start("inventory", worker.Config{FormerNames: []string{"stock"}})
		p.stays(15*time.Minute, "")
		p.wantReady(true)
		p.store.troubles.Store("Register", 2*time.Minute)
		if err := stopOld(); err != nil {
			p.t.Fatal(err)
		}
		p.stays(10*time.Minute, "")
		<-p.w.Prepared()
	})
	examine(t, "a look at many acknowledged messages", func(p *patient) {
		p.store.troubles.Store("SavePositions", yekbar.ErrUnavailable)
		publish(p.t, p.broker, messages(200)...)
		p.start("inventory", worker.Config{})
		if err := p.stop(); err != nil {
			p.t.Fatal(err)
		}
		p.store.troubles.Store("Claim", time.Second)
		p.start("inventory", worker.Config{})
		p.stays(3*time.Minute, "")
		p.wantReady(false)
		p.stays(time.Minute, "")
		p.wantReady(true)
	})
}
