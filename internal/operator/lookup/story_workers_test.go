package lookup_test

import (
	"context"
	"encoding/json"
	"errors"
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
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

var unlogged = slog.New(slog.DiscardHandler)

// run runs a part until the test ends.
func (s *storyShop) run(part worker.Runner, err error) {
	s.Helper()
	must.Succeed(s, err)
	var running sync.WaitGroup
	running.Go(func() {
		if err := part.Run(s.Context()); err != nil {
			s.Error(err)
		}
	})
	s.Cleanup(running.Wait)
}

func (s *storyShop) consume(b *membroker.Broker, name, topic string, h yekbar.Handler[*memstore.Tx]) {
	s.Helper()
	c, err := yekbar.NewConsumer(name, s.store, h, yekbar.Config{})
	must.Succeed(s, err)
	s.run(worker.New(b.Source(topic), c, worker.Config{MaxAttempts: 3, Logger: unlogged}))
}

func (s *storyShop) checkout(serve httpkey.HandlerFunc[*memstore.Tx]) *httpkey.Handler[*memstore.Tx] {
	s.Helper()
	h, err := httpkey.New("checkout", s.store, serve, httpkey.Config{Caller: func(*http.Request) string { return "ann" }})
	must.Succeed(s, err)
	return h
}

func TestAStoryFromTheRequestToTheCharge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ctx := newStoryShop(t, true), t.Context()
		b := membroker.New(membroker.Config{Topics: []string{"placed", "taken"}})
		s.run(outbox.NewRelay(s.store, b.Publisher(), outbox.RelayConfig{}))
		checkout := s.checkout(func(w http.ResponseWriter, r *http.Request, tx *memstore.Tx) error {
			_, _ = w.Write([]byte("SECRET"))
			return s.box.Add(r.Context(), tx, &yekbar.Message{Topic: "placed", ID: "order-1", Payload: []byte("SECRET")})
		})
		charge, err := effect.New("charge", s.store, func(ctx context.Context, _ *effect.Call) ([]byte, error) {
			wait.For(ctx, time.Second)
			return nil, errors.New("connection reset")
		}, nil, effect.Config{})
		must.Succeed(s, err)
		s.run(charge.Worker(worker.Config{Logger: unlogged}))
		var repaired atomic.Bool
		s.consume(b, "stock", "placed", func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			wait.For(ctx, time.Second)
			err := errors.Join(charge.Plan(ctx, tx, &yekbar.Message{ID: m.ID, Payload: m.Payload}), s.box.Add(ctx, tx, &yekbar.Message{Topic: "taken", ID: "t-1"}))
			if !repaired.Load() {
				return errors.New("no such article")
			}
			return err
		})
		s.consume(b, "invoices", "taken", func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil })
		must.Succeed(s, b.Publisher().Publish(ctx, []*yekbar.Message{{Topic: "taken", ID: "t-0"}}))

		r := httptest.NewRequest(http.MethodPost, "/orders", nil)
		r.Header.Set("Idempotency-Key", "k-1")
		checkout.ServeHTTP(httptest.NewRecorder(), r)
		wait.For(ctx, 5*time.Minute)
		s.want(s.story("k-1"), "checkout [ann|POST: k-1] applied*", ".placed [checkout order-1] sent", "..stock [checkout order-1] dead died")

		repaired.Store(true)
		must.Succeed(s, s.store.SetPaused(ctx, "invoices", true, onCall))
		wait.For(ctx, time.Minute)
		must.Succeed(s, s.store.Replay(ctx, "stock", "checkout order-1", storage.AnyVersion, nil, onCall))
		wait.For(ctx, 5*time.Minute)
		story := s.story("order-1")
		s.want(story,
			"checkout [ann|POST: k-1] applied",
			".placed [checkout order-1] sent*",
			"..stock [checkout order-1] applied* died replay applied",
			"...charge [order-1] unknown* call died",
			"...taken [stock t-1] sent",
			"....invoices [stock t-1] unclaimed",
		)
		var kinds []string
		for _, step := range story.Steps {
			kinds = append(kinds, step.Kind)
		}
		if got := strings.Join(kinds, " "); got != "request message consumer effect message consumer" || !story.Linked || story.Cut || story.Incomplete != nil {
			t.Errorf("the story is %+v, and its steps are: %s", story, got)
		}
		if all, err := json.Marshal(story); err != nil || strings.Contains(string(all), "SECRET") {
			t.Errorf("the story has a payload or an answer: %s, %v", all, err)
		}
		if n := len(s.story("t-1").Steps); n != 6 {
			t.Errorf("from its end, the story has %d steps", n)
		}

		// After too many IDs without a source, "no claim yet" would be a guess.
		s.applyMany("invoices", "t-x%d", 2000)
		if steps := s.story("order-1").Steps; steps[len(steps)-1].State == lookup.StepUnclaimed {
			t.Error("a consumer counts as unclaimed after an incomplete search")
		}
	})
}

func TestWhateverRunsDeletesOldLinks(t *testing.T) {
	for name, start := range map[string]func(*storyShop, *membroker.Broker){
		"a relay": func(s *storyShop, b *membroker.Broker) {
			s.run(outbox.NewRelay(s.store, b.Publisher(), outbox.RelayConfig{}))
		},
		"a worker": func(s *storyShop, b *membroker.Broker) {
			s.consume(b, "c", "t", func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil })
		},
		"httpkey": func(s *storyShop, _ *membroker.Broker) {
			s.run(s.checkout(func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil }), nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStoryShop(t, true)
				s.apply("a", "old", strings.Split(strings.Repeat(",t s old", 1200)[1:], ",")...)
				s.store.Later(trail.KeepLinks)
				s.apply("a", "new", "t s new")
				start(s, membroker.New(membroker.Config{Topics: []string{"t"}}))
				wait.For(t.Context(), 90*time.Second)
				if links, err := s.store.Trail().Links(t.Context(), []string{"old", "new"}, 2000); err != nil || len(links) != 1 || links[0].CauseID != "new" {
					t.Errorf("%d links are left, want the new one; error %v", len(links), err)
				}
			})
		})
	}
}
