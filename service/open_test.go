package service_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// A fault is the answer of a server, which a test changes.
type fault struct {
	mu  sync.Mutex
	err error
}

var errSilent = errors.New("no answer comes while this is set")

func (f *fault) set(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

func (f *fault) meet(ctx context.Context) error {
	for ctx.Err() == nil {
		f.mu.Lock()
		err := f.err
		f.mu.Unlock()
		if !errors.Is(err, errSilent) {
			return err
		}
		wait.For(ctx, time.Second)
	}
	return ctx.Err()
}

func (l lab) openSource(f *fault) broker.Source {
	return service.OpenSource(l.t.Context(), l.Service, func(ctx context.Context, topic string) (broker.Source, error) {
		if err := f.meet(ctx); err != nil {
			return nil, err
		}
		return l.broker.Source(topic), nil
	}, "orders")
}

// An ablePublisher has all optional interfaces.
type ablePublisher struct {
	broker.Publisher
	address string
}

func (*ablePublisher) KeepsOrder() bool      { return true }
func (p *ablePublisher) MaxSize() int        { return 1000 }
func (p *ablePublisher) Addresses() []string { return []string{p.address} }

func (l lab) openPublisher(f *fault) broker.Publisher {
	return service.OpenPublisher(l.t.Context(), l.Service, func(ctx context.Context, address string) (*ablePublisher, error) {
		if err := f.meet(ctx); err != nil {
			return nil, err
		}
		return &ablePublisher{l.broker.Publisher(), address}, nil
	}, "there")
}

// after lets time pass, and checks the probes.
func (l lab) after(d time.Duration, ready, healthy bool) {
	l.t.Helper()
	wait.For(l.t.Context(), d)
	synctest.Wait()
	if r, h := l.Ready(), l.Health(); r == nil != ready || h == nil != healthy {
		l.t.Errorf("after %v, want ready %v and healthy %v\nready: %v\nhealth: %v", d, ready, healthy, r, h)
	}
}

func noCall(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

func TestItStartsWhileTheBrokerIsDown(t *testing.T) {
	for _, hasAPI := range []bool{true, false} {
		for _, cause := range []error{broker.ErrOutage, errSilent} {
			synctest.Test(t, func(t *testing.T) {
				l, down := newLab(t, service.Config{HasAPI: hasAPI}), &fault{err: cause}
				to := l.openPublisher(down)
				box := l.Outbox(to, outbox.Config{}, outbox.RelayConfig{MaxAttempts: 1})
				l.Consume("inventory", l.openSource(down), nothing, yekbar.Config{}, worker.Config{})
				l.Effect("charge", noCall, nil, effect.Config{}, worker.Config{})
				orders := l.Keyed("shop", func(_ http.ResponseWriter, r *http.Request, tx tx) error {
					return box.AddJSON(r.Context(), tx, "orders", "", 1)
				}, httpkey.Config{Caller: httpkey.Anyone})
				stop, result := l.start()
				l.after(100*time.Millisecond, hasAPI, false)
				r := httptest.NewRequest(http.MethodPost, "/orders", nil)
				r.Header.Set("Idempotency-Key", "a")
				orders.ServeHTTP(httptest.NewRecorder(), r)
				l.after(time.Minute, hasAPI, false)

				down.set(yekbar.Permanent(errors.New("no such user")))
				l.after(time.Minute, hasAPI, false)
				l.wantError(l.Health(), "no such user", "a publisher", `"inventory": broker`)
				if l.Workers()[1].Ready() == nil {
					t.Error("the effects have started before the look for a restore")
				}

				down.set(nil)
				l.after(3*time.Second, true, true)
				if n := l.Workers()[0].Stats().Applied; n != 1 {
					t.Errorf("%d orders were applied, want 1", n)
				}
				if !to.(broker.KeepingOrder).KeepsOrder() || len(to.(broker.Addressed).Addresses()) != 1 || to.MaxSize() != 1000 {
					t.Error("an ability of the publisher is hidden")
				}
				stop()
				l.ok(result())
				if saved, err := l.store.Positions(t.Context(), "inventory"); len(saved) == 0 {
					t.Errorf("the source's positions are hidden: %v", err)
				}
				l.wantError(to.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "stock"}}), broker.ErrClosed.Error())
			})
		}
	}
}

func TestItStopsWhileTheBrokerIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, down := newLab(t, service.Config{}), &fault{err: errSilent}
		to := l.openPublisher(down)
		l.Outbox(to, outbox.Config{}, outbox.RelayConfig{})
		l.Consume("inventory", l.openSource(down), nothing, yekbar.Config{}, worker.Config{})
		stop, result := l.start()
		l.after(5*time.Second, false, false)
		began := time.Now()
		stop()
		l.ok(result())
		if time.Since(began) > time.Second {
			t.Errorf("the shutdown took %v", time.Since(began))
		}
		down.set(nil)
		l.wantError(to.Publish(t.Context(), nil), broker.ErrClosed.Error())
	})
}

func TestLateSourcesComeBeforeThePublisher(t *testing.T) {
	for _, sourceAnswer := range []error{nil, errSilent} {
		synctest.Test(t, func(t *testing.T) {
			l, source, publisher := newLab(t, service.Config{}), &fault{err: broker.ErrOutage}, &fault{err: broker.ErrOutage}
			from, to := l.openSource(source), l.openPublisher(publisher)
			source.set(sourceAnswer)
			publisher.set(nil)
			l.ok(to.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders"}}))
			if sourceAnswer == nil && from.(broker.Distinct).QueueIDs() == nil {
				t.Error("the message was published before its queue was there")
			}
		})
	}
}

func TestARefusalFailsAtOnce(t *testing.T) {
	for _, refusal := range []error{
		errors.New("a wrong URL"),
		errors.Join(broker.ErrOutage, broker.ErrCredentials),
		errors.Join(broker.ErrOutage, tls.RecordHeaderError{}),
		errors.Join(broker.ErrOutage, &tls.CertificateVerificationError{}),
		errors.Join(broker.ErrOutage, &net.OpError{Op: "remote error", Err: errors.New("certificate required")}),
	} {
		l := newLab(t, service.Config{})
		if f := (&fault{err: refusal}); l.openSource(f) != nil || l.openPublisher(f) != nil || !errors.Is(l.Err(), refusal) {
			t.Errorf("the service waits after: %v", refusal)
		}
	}
}

type wrappedSource struct{ broker.Source }

func (s wrappedSource) Unwrap() any { return s.Source }

func TestALateSourceIsCheckedLikeAnother(t *testing.T) {
	for want, add := range map[string]func(l lab, from broker.Source){
		"Order is ByKey": func(l lab, from broker.Source) {
			l.Consume("a", from, nothing, yekbar.Config{}, worker.Config{Order: worker.ByKey})
		},
		"read the same source": func(l lab, from broker.Source) {
			other, err := yekbar.NewConsumer("b", memtest.New(), nothing, yekbar.Config{})
			l.ok(err)
			l.Worker(l.broker.Source("orders"), other, worker.Config{})
			l.Consume("a", from, nothing, yekbar.Config{}, worker.Config{})
		},
		"was wrapped": func(l lab, from broker.Source) {
			l.Consume("a", wrappedSource{from}, nothing, yekbar.Config{}, worker.Config{})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, down := newLab(t, service.Config{}), &fault{err: broker.ErrOutage}
			add(l, l.openSource(down))
			l.ok(l.Err())
			down.set(nil)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			l.wantError(l.Run(ctx), want)
		})
	}
}

// A slowStore meets a fault in one of its first requests.
type slowStore struct {
	*memtest.Store
	storage.Migrator
	version, check, lease fault
}

func (s *slowStore) Check(ctx context.Context) error { return s.check.meet(ctx) }

func (s *slowStore) SchemaVersion(ctx context.Context) (have, want int, err error) {
	return 0, 0, s.version.meet(ctx)
}

func (s *slowStore) OutboxQueue() outboxtable.Queue {
	return slowQueue{s.Store.OutboxQueue(), &s.lease}
}

type slowQueue struct {
	outboxtable.Queue
	lease *fault
}

func (q slowQueue) Lease(ctx context.Context, relay string, keep []int, d time.Duration) (outboxtable.Leases, error) {
	if err := q.lease.meet(ctx); err != nil {
		return outboxtable.Leases{}, err
	}
	return q.Queue.Lease(ctx, relay, keep, d)
}

func newSlowLab(t *testing.T, hasAPI bool) (lab, *slowStore) {
	l := newLab(t, service.Config{})
	store := &slowStore{Store: l.store}
	l.Service = service.New(store, service.Config{HasAPI: hasAPI, Logger: slog.New(slog.DiscardHandler)})
	return l, store
}

func TestNotReadyBeforeItsChecks(t *testing.T) {
	for part, add := range map[string]func(lab, *slowStore) *fault{
		"an outbox": func(l lab, s *slowStore) *fault {
			l.OutboxWithoutRelay(outbox.Config{})
			return &s.version
		},
		"a relay": func(l lab, s *slowStore) *fault {
			l.Outbox(l.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
			return &s.lease
		},
		"keyed requests": func(l lab, s *slowStore) *fault {
			l.Keyed("shop", func(http.ResponseWriter, *http.Request, tx) error { return nil }, httpkey.Config{Caller: httpkey.Anyone})
			return &s.check
		},
		"a consumer": func(l lab, s *slowStore) *fault {
			l.Consume("inventory", l.broker.Source("orders"), nothing, yekbar.Config{}, worker.Config{})
			return &s.check
		},
		"an effect": func(l lab, s *slowStore) *fault {
			l.Effect("charge", noCall, nil, effect.Config{}, worker.Config{})
			return &s.check
		},
	} {
		for _, hasAPI := range []bool{true, false} {
			t.Run(fmt.Sprint(part, ", API ", hasAPI), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l, store := newSlowLab(t, hasAPI)
					database := add(l, store)
					database.set(errSilent)
					stop, result := l.start()
					l.after(time.Second, false, true)
					l.after(30*time.Second, false, false)
					database.set(yekbar.ErrUnavailable)
					l.after(time.Minute, false, false)
					database.set(nil)
					l.after(5*time.Second, true, true)
					stop()
					l.ok(result())
				})
			})
		}
	}
}

func TestReadyDuringARollingRename(t *testing.T) {
	for _, hasAPI := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			old := newLab(t, service.Config{})
			old.Consume("stock", old.broker.Source("orders"), nothing, yekbar.Config{}, worker.Config{})
			old.Effect("pay", noCall, nil, effect.Config{}, worker.Config{})
			stopOld, oldResult := old.start()
			old.after(time.Minute, true, true)
			l := old
			l.Service = service.New(l.store, service.Config{HasAPI: hasAPI, Logger: slog.New(slog.DiscardHandler)})
			l.Consume("inventory", l.broker.Source("orders"), nothing, yekbar.Config{}, worker.Config{FormerNames: []string{"stock"}})
			l.Effect("charge", noCall, nil, effect.Config{}, worker.Config{FormerNames: []string{"pay"}})
			stop, result := l.start()
			l.after(11*time.Second, true, true)
			stopOld()
			l.ok(oldResult())
			for range 30 {
				l.after(time.Second, true, true)
			}
			stop()
			l.ok(result())
		})
	}
}

func TestAwaitDatabase(t *testing.T) {
	for _, down := range []error{yekbar.ErrUnavailable, errSilent} {
		for _, answer := range []error{nil, yekbar.ErrEnvironment} {
			synctest.Test(t, func(t *testing.T) {
				l, store := newSlowLab(t, true)
				store.version.set(down)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if err := l.AwaitDatabase(ctx); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("at the end of its context it returned %v", err)
				}
				back := time.Now().Add(time.Minute)
				time.AfterFunc(time.Minute, func() { store.version.set(answer) })

				// A silent call notices the change within a second. It may time out before, and then a pause follows.
				const latest = time.Second + 2*time.Second
				if err := l.AwaitDatabase(t.Context()); !errors.Is(err, answer) || time.Since(back) > latest {
					t.Errorf("%v after the database answered %v, it returned %v", time.Since(back), answer, err)
				}
			})
		}
	}
}
