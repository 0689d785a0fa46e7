package webhook_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// These tests run a worker behind a source for GitHub, in virtual time. Their sender never repeats
// a request, and hangs up after ten seconds.

// A behaviour is what a release of the handler does before it books an event.
type behaviour func(ctx context.Context) error

func works(context.Context) error { return nil }

func fails(context.Context) error { return errors.New("the release is broken") }

func takes(d time.Duration) behaviour {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func ignoresItsContext(context.Context) error { return takes(time.Minute)(context.Background()) }

// A service books events.
type service struct {
	*worker.Worker
	t       *testing.T
	source  *webhook.Source
	store   *memtest.Store
	stop    context.CancelFunc
	release atomic.Pointer[behaviour]

	patience time.Duration // of the sender
	requests sync.WaitGroup

	mu      sync.Mutex
	sent    []string    // the payloads, each with its hook
	answers map[int]int // by status; 0 for a sender that has hung up
}

func startService(t *testing.T, c worker.Config, release behaviour) *service {
	quiet := slog.New(slog.DiscardHandler)
	s := &service{t: t, store: memtest.New(), patience: 10 * time.Second, answers: map[int]int{}}
	s.deploy(release)
	s.source = must.Get(webhook.New(webhook.Config{Topic: "events", Format: webhook.GitHub, Unsigned: "a test", Logger: quiet}))

	consumer := must.Get(yekbar.NewConsumer("ci", s.store, s.book, yekbar.Config{
		Timeout:     5 * time.Second,
		Scope:       hookOf,
		OrderingKey: orderingKeyFor(c.Order),
		Logger:      quiet,
	}))
	c.Logger = quiet
	s.Worker = must.Get(worker.New(s.source, consumer, c))

	var ctx context.Context
	ctx, s.stop = context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { must.Succeed(t, s.Run(ctx)) })
	t.Cleanup(running.Wait)

	synctest.Wait()
	return s
}

func hookOf(m *yekbar.Message) string { return m.Header.Get("x-github-hook-id") }

func orderingKeyFor(order worker.Order) yekbar.Field {
	if order != worker.ByKey {
		return nil
	}
	return yekbar.FromHeader("x-github-hook-id")
}

func (s *service) deploy(release behaviour) { s.release.Store(&release) }

func (s *service) book(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
	if err := (*s.release.Load())(ctx); err != nil {
		return err
	}
	key := hookOf(m) + "/" + string(m.Payload)
	bookings, _ := tx.Get(key)
	return tx.Put(key, append(bookings, 1))
}

// post begins one request.
func (s *service) post(hook, id, payload string) {
	s.mu.Lock()
	s.sent = append(s.sent, hook+"/"+payload)
	s.mu.Unlock()

	s.requests.Go(func() {
		ctx, hangUp := context.WithTimeout(context.Background(), s.patience)
		defer hangUp()

		request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(payload))
		request.Header.Set("X-GitHub-Delivery", id)
		request.Header.Set("X-GitHub-Hook-ID", hook)
		answer := httptest.NewRecorder()
		s.source.ServeHTTP(answer, request)

		status := answer.Code
		if ctx.Err() != nil {
			status = 0
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.answers[status]++
	})
}

// send begins n requests, one after each pause.
func (s *service) send(n int, pause time.Duration) {
	for range n {
		id := fmt.Sprint("event-", len(s.sent))
		s.post("1", id, id)
		<-time.After(pause)
	}
}

// wantAnswers waits for the open requests. All that were answered since its last call must have this status.
func (s *service) wantAnswers(status int) {
	s.t.Helper()
	s.requests.Wait()
	if len(s.answers) != 1 || s.answers[status] == 0 {
		s.t.Errorf("the answers by status are %v, want only %d", s.answers, status)
	}
	clear(s.answers)
}

// wantEachOnce deploys a release that works, and waits until it has booked each event once.
func (s *service) wantEachOnce() {
	s.t.Helper()
	s.deploy(works)
	<-time.After(10 * time.Minute)

	events := map[int]int{}
	for _, key := range s.sent {
		bookings, _ := s.store.Get(key)
		events[len(bookings)]++
	}
	if events[1] != len(s.sent) {
		s.t.Errorf("the events by their number of bookings are %v, want each of %d once", events, len(s.sent))
	}
}

func (s *service) held() (all []*yekbar.HeldMessage) {
	for h, err := range s.store.Held(s.t.Context(), yekbar.HeldFilter{}) {
		all = append(all, must.Get(h, err))
	}
	return all
}

var onCall = yekbar.Actor{Name: "oncall", Reason: "a test"}

// command carries out a plan, and gives the worker time to notice it.
func (s *service) command(plan *operate.Plan[operate.Change], err error) {
	must.Get(must.Get(plan, err).Apply(s.t.Context(), onCall))
	<-time.After(5 * time.Second)
}

func (s *service) pause(paused bool) {
	s.command(must.Get(operate.New(s.store)).PlanPause(s.t.Context(), "ci", paused))
}

func (s *service) pauseAll(paused bool) {
	s.command(must.Get(operate.New(s.store)).PlanPauseAll(s.t.Context(), paused))
}

func TestAThousandEventsOfASenderThatNeverRepeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, fails)
		s.send(200, 100*time.Millisecond)
		s.wantAnswers(http.StatusNoContent)

		s.deploy(takes(time.Hour))
		s.send(200, 0)
		s.wantAnswers(http.StatusNoContent)

		s.deploy(takes(300 * time.Millisecond))
		s.pause(true)
		s.send(200, 100*time.Millisecond)
		s.pause(false)
		for range 2 {
			s.send(200, 0)
			s.wantAnswers(http.StatusNoContent)
		}

		s.wantEachOnce()
	})
}

func TestAnEventThatCantBeAppliedInTimeIsParked(t *testing.T) {
	releases := map[string]behaviour{
		"fails":     fails,
		"times out": takes(time.Hour),
		"is slow":   takes(4 * time.Second),
		"panics":    func(context.Context) error { panic("a bug") },
		"lacks a table": func(context.Context) error {
			return fmt.Errorf("no such table: %w", yekbar.ErrEnvironment)
		},
	}
	configs := map[string]worker.Config{
		"the defaults":  {},
		"one handler":   {Concurrency: 1, Prefetch: 1},
		"batches":       {Concurrency: 2, Batch: 10},
		"its ParkAfter": {ParkAfter: time.Minute},
		"an order":      {Order: worker.ByKey, SingleProcess: true},
	}
	for does, release := range releases {
		for with, config := range configs {
			t.Run("the handler "+does+", with "+with, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := startService(t, config, release)
					s.send(40, 0)
					s.send(10, time.Second)
					s.wantAnswers(http.StatusNoContent)
					if err := s.Ready(); err != nil {
						t.Errorf("a load balancer would stop sending events: %v", err)
					}
					s.wantEachOnce()
				})
			})
		}
	}
}

func TestAnEventThatCanRunAtOnceIsNotParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, takes(4*time.Second))
		s.send(16, 0)
		s.wantAnswers(http.StatusNoContent)

		s.deploy(takes(10 * time.Millisecond))
		s.send(200, 0)
		s.wantAnswers(http.StatusNoContent)
		if parked := s.Stats().Parked; parked != 0 {
			t.Errorf("%d events were parked", parked)
		}
	})
}

func TestASenderThatHangsUpLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, takes(4*time.Second))
		s.patience = 3 * time.Second
		s.send(1, 0)
		s.wantAnswers(0)

		if stats := s.Stats(); stats.Applied != 1 || stats.Parked != 0 {
			t.Errorf("%d events were applied and %d parked, want that the first attempt goes on", stats.Applied, stats.Parked)
		}
	})
}

// Nothing can be stored while the transaction of a stuck handler has the claim.
func TestTheEventOfAStuckHandlerIsStoredAfterItsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, ignoresItsContext)
		s.send(3, 0)
		s.wantAnswers(http.StatusServiceUnavailable)

		s.deploy(works)
		s.send(60, time.Second)
		s.wantAnswers(http.StatusNoContent)
		s.wantEachOnce()
	})
}

// The tries to store such an event become rare, but a stop doesn't wait for the next one.
func TestAStoppingWorkerStoresTheEventOfAHandlerThatWasStuck(t *testing.T) {
	// The handler returns after a minute.
	for _, stopAfter := range []time.Duration{56 * time.Second, 61 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := startService(t, worker.Config{}, ignoresItsContext)
			s.send(3, 0)
			synctest.Wait()
			s.deploy(works)
			<-time.After(stopAfter)
			s.stop()
			<-time.After(time.Minute)

			if stored := int(s.Stats().Applied) + len(s.held()); stored != 3 {
				t.Errorf("a stop after %v has left %d events applied or parked, want 3", stopAfter, stored)
			}
		})
	}
}

func TestAPauseParksEveryEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, works)
		s.pause(true)
		s.send(10, time.Second)
		s.post("1", "", "no ID")
		s.wantAnswers(http.StatusNoContent)

		if stats := s.Stats(); stats.Applied != 0 || stats.Parked != 10 || stats.SetAside != 1 {
			t.Errorf("in the pause, %d events were applied, %d parked and %d set aside", stats.Applied, stats.Parked, stats.SetAside)
		}

		s.sent = s.sent[:10]
		s.pause(false)
		s.wantEachOnce()
	})
}

// Such a database may be about to be replaced, and most senders repeat a refused event.
func TestNothingIsStoredWhileEverythingIsPaused(t *testing.T) {
	for name, begin := range map[string]func(*service){
		"pause --all": func(s *service) { s.pauseAll(true) },
		"pause, then pause --all": func(s *service) {
			s.pause(true)
			s.pauseAll(true)
		},
		"a pause in a recovery": func(s *service) {
			must.Succeed(s.t, recovery.Recover.Write(s.t.Context(), s.store, recovery.State{Stage: recovery.Begun}, onCall))
			s.pause(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startService(t, worker.Config{}, works)
				begin(s)
				s.send(3, 0)
				s.wantAnswers(http.StatusServiceUnavailable)
				must.Succeed(t, s.Health())

				<-time.After(time.Minute)
				if n := s.store.Claims(); n != 0 {
					t.Errorf("the database has %d events", n)
				}
			})
		})
	}
}

func TestA503ShowsInHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, takes(time.Second))
		s.send(200, 0)
		s.wantAnswers(http.StatusNoContent)
		must.Succeed(t, s.Health())

		// These are more than Config.MaxRequests.
		s.send(300, 0)
		s.requests.Wait()
		if err := s.Health(); !strings.Contains(fmt.Sprint(err), "refusal: a webhook has got 503: too many requests") {
			t.Errorf("after the answers %v, Health returns %v", s.answers, err)
		}
		must.Succeed(t, s.Ready())

		<-time.After(31 * time.Second)
		must.Succeed(t, s.Health())
	})
}

func TestAStoppingWorkerParksTheEventsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startService(t, worker.Config{}, takes(4*time.Second))
		s.send(100, 0)
		synctest.Wait()
		s.stop()
		s.wantAnswers(http.StatusNoContent)

		if applied, parked := s.Stats().Applied, len(s.held()); applied != 16 || parked != 84 {
			t.Errorf("%d events were applied and %d are parked, want 16 and 84", applied, parked)
		}
	})
}

func TestTwoHooksMayUseOneID(t *testing.T) {
	for name, secondPayload := range map[string]string{"another payload": "b", "the same payload": "a"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startService(t, worker.Config{}, takes(time.Second))
				s.post("1", "delivery-1", "a")
				<-time.After(20 * time.Millisecond)
				s.post("2", "delivery-1", secondPayload)

				s.wantAnswers(http.StatusNoContent)
				s.wantEachOnce()
			})
		})
	}
}
