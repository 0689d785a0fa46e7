package service_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// Each process of test/sim is a service, too. That tries it with outages and kills.

type tx = *memstore.Tx

// A lab is a service with a database and a broker in memory.
type lab struct {
	*service.Service[tx]
	t      *testing.T
	store  *memtest.Store
	broker *membroker.Broker
}

func newLab(t *testing.T, c service.Config) lab {
	store := memtest.New()
	c.Logger = slog.New(slog.DiscardHandler)
	return lab{service.New(store, c), t, store, membroker.New(membroker.Config{Topics: []string{"orders", "stock"}})}
}

// start runs the service. result waits for its end.
func (l lab) start() (stop func(), result func() error) {
	ctx, stop := context.WithCancel(l.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	return stop, func() error { return <-ended }
}

func (l lab) ok(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Error(err)
	}
}

func (l lab) wantError(err error, parts ...string) {
	l.t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(err), part) {
			l.t.Errorf("%q is missing in: %v", part, err)
		}
	}
}

func nothing(context.Context, tx, *yekbar.Message) error { return nil }

type runner func(context.Context) error

func (r runner) Run(ctx context.Context) error { return r(ctx) }

// A recorder is a service.Telemetry that notes each kind of event.
type recorder struct{ sync.Map }

func (r *recorder) note(format string, args ...any) { r.Store(fmt.Sprintf(format, args...), nil) }

func (r *recorder) String() string {
	var all []string
	for event := range maps.Collect(r.Range) {
		all = append(all, strings.TrimSpace(event.(string)))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

func (r *recorder) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	r.note("%s %s", op.Name, op.Consumer)
	return ctx, nil
}

func (r *recorder) OnAdd(_ context.Context, m *yekbar.Message) { r.note("add %s", m.Payload) }

func (r *recorder) WatchAll(workers []*worker.Worker, box outbox.Backend) (func() error, error) {
	return func() error { r.note("watched %d %v", len(workers), box != nil); return nil }, nil
}

type placed struct{ Cents int }

func (placed) MessageType() string { return "placed" }

func TestFromARequestToACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared, own recorder
		l := newLab(t, service.Config{Observer: &shared})
		box := l.Outbox(l.broker.Publisher(), outbox.Config{}, outbox.RelayConfig{})
		charged := 0
		charges := l.Effect("charge", effect.DoJSON(func(_ context.Context, _ *effect.Call, cents int) (bool, error) {
			charged += cents
			return true, nil
		}), nil, effect.Config{}, worker.Config{})
		l.Consume("inventory", l.broker.Source("orders"), yekbar.ByType(map[string]yekbar.Handler[tx]{
			"placed": yekbar.JSON(func(ctx context.Context, tx tx, _ *yekbar.Message, p placed) error {
				return errors.Join(charges.PlanJSON(ctx, tx, "", p.Cents), box.AddJSON(ctx, tx, "stock", "tea", "taken"))
			}),
		}), yekbar.Config{}, worker.Config{})
		l.Consume("other", l.broker.Source("stock"), nothing, yekbar.Config{Observer: &own}, worker.Config{Observer: &own})
		orders := l.Keyed("shop", func(_ http.ResponseWriter, r *http.Request, tx tx) error {
			return box.AddJSON(r.Context(), tx, "orders", "", placed{900})
		}, httpkey.Config{Caller: httpkey.Anyone, Retention: 10 * time.Minute})

		stop, result := l.start()
		for _, want := range []int{900, 900, 1800} { // the third request comes after its key was deleted
			r := httptest.NewRequest(http.MethodPost, "/orders", nil)
			r.Header.Set("Idempotency-Key", "a")
			orders.ServeHTTP(httptest.NewRecorder(), r)
			wait.For(t.Context(), 9*time.Minute)
			synctest.Wait()
			if charged != want {
				t.Errorf("%d cents are charged, want %d", charged, want)
			}
		}
		stop()
		l.ok(result())
		const want = `add "taken", add 900, add {"Cents":900}, call charge, process charge, process inventory, process shop, publish, settle inventory, watched 3 true`
		if shared.String() != want || own.String() != "process other, settle other" {
			t.Errorf("the observers saw\n%s\n%s", &shared, &own)
		}
		if m := l.broker.Messages("stock")[0]; m.Type != "stock" || m.OrderingKey != "tea" || m.Header.Get("content-type") != "application/json" {
			t.Errorf("AddJSON made %+v", m)
		}
	})
}

func TestAllErrorsComeTogetherAndNothingStarts(t *testing.T) {
	l := newLab(t, service.Config{RequestGrace: -1})
	taken := httptest.NewServer(nil)
	defer taken.Close()
	source, publisher := l.Source(l.broker.Source("orders"), nil), l.Publisher(l.broker.Publisher(), nil)
	l.Check(errors.New("no tables"))
	l.Consume("a", source, nil, yekbar.Config{}, worker.Config{Concurrency: -1})
	l.Consume("b", source, nothing, yekbar.Config{}, worker.Config{Order: worker.Strict})
	l.Consume("c", l.Source((*struct{ broker.Source })(nil), errors.New("no broker")), nothing, yekbar.Config{}, worker.Config{Prefetch: -1})
	l.Effect("c", nil, nil, effect.Config{}, worker.Config{MaxAttempts: -1})
	l.Outbox(publisher, outbox.Config{MaxSize: -1}, outbox.RelayConfig{InFlight: -1})
	l.Outbox(publisher, outbox.Config{}, outbox.RelayConfig{})
	l.Outbox(publisher, outbox.Config{}, outbox.RelayConfig{})
	mux := http.NewServeMux()
	mux.Handle("/a", l.Keyed("shop", nil, httpkey.Config{}))
	mux.Handle("/b", l.Keyed("shop", nil, httpkey.Config{Retention: time.Hour}))
	mux.Handle("/c/", l.Console(console.Config{}))
	l.Serve(&http.Server{})
	l.Serve(&http.Server{Addr: "127.0.0.1:0", TLSConfig: &tls.Config{}})
	l.ServeProbes(&http.Server{Addr: taken.Listener.Addr().String()})
	l.Add(runner(func(context.Context) error { return errors.New("it ran") }))

	err := l.Run(t.Context())
	l.wantError(err, "RequestGrace", "no tables", "handler is nil", "Concurrency", "Order is Strict", "no broker", "Prefetch", "DoFunc is nil", "MaxAttempts",
		"both a consumer and an effect", "MaxSize", "InFlight", "called twice", "Caller", "Retention 1h", "Config.User", "no Addr", "no certificate")
	if text := err.Error(); !errors.As(err, new(*net.OpError)) || strings.Contains(text, "it ran") || strings.Contains(text, "no source") {
		t.Error(err)
	}
	_, err = source.Receive(t.Context(), 1)
	l.wantError(err, broker.ErrClosed.Error())
	l.wantError(publisher.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "stock"}}), broker.ErrClosed.Error())
}

func TestNoPartIsForgotten(t *testing.T) {
	l := newLab(t, service.Config{})
	l.Outbox(nil, outbox.Config{}, outbox.RelayConfig{})
	l.Consume("inventory", nil, nothing, yekbar.Config{}, worker.Config{})
	l.ok(l.Err())
	l.wantError(l.Run(t.Context()), "no publisher", "no source")
	l.wantError(l.Run(t.Context()), "once")
	defer func() { l.wantError(fmt.Errorf("%v", recover()), "after Run") }()
	l.Serve(&http.Server{})
}

// The shutdown begins at 1 s. At 5 s a request still sends a message, and plans a call. The
// request ends at 6 s, and the message's handler at 10 s. A stuck handler outlasts them all.
func TestTheOrderOfTheShutdown(t *testing.T) {
	for _, cause := range []error{nil, errors.New("a part has failed")} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, service.Config{})
			pause := func(seconds int) { wait.For(t.Context(), time.Duration(seconds)*time.Second) }
			publisher := l.Publisher(l.broker.Publisher(), nil)
			box := l.Outbox(publisher, outbox.Config{}, outbox.RelayConfig{})
			charges := l.Effect("charge", func(context.Context, *effect.Call) ([]byte, error) {
				t.Error("a call began during the shutdown")
				return nil, nil
			}, nil, effect.Config{}, worker.Config{})
			l.Consume("inventory", l.broker.Source("orders"), yekbar.JSON(func(ctx context.Context, tx tx, _ *yekbar.Message, seconds int) error {
				pause(seconds)
				return box.AddJSON(ctx, tx, "stock", "", seconds)
			}), yekbar.Config{}, worker.Config{})
			l.Add(runner(func(ctx context.Context) error {
				pause(5)
				l.ok(l.store.InTx(t.Context(), func(ctx context.Context, tx tx) error {
					return errors.Join(box.AddJSON(ctx, tx, "orders", "", 5), box.AddJSON(ctx, tx, "orders", "", 3600), charges.PlanJSON(ctx, tx, "1", 900))
				}))
				pause(1)
				return ctx.Err()
			}))
			l.Add(runner(func(context.Context) error { pause(1); return cause }))

			begin := time.Now()
			stop, result := l.start()
			pause(1)
			if cause == nil {
				stop()
			}
			err := result()
			l.wantError(err, "ignores its context")
			if cause != nil && !errors.Is(err, cause) || errors.Is(err, context.Canceled) {
				t.Errorf("Run returned %v, want %v", err, cause)
			}
			if sent := l.broker.Messages("stock"); len(sent) != 1 || time.Since(begin) > 80*time.Second {
				t.Errorf("the shutdown took %v, and %d messages of the last handlers were published; want 1", time.Since(begin), len(sent))
			}
			l.wantError(publisher.Publish(t.Context(), []*yekbar.Message{{ID: "1", Topic: "stock"}}), broker.ErrClosed.Error())
		})
	}
}
