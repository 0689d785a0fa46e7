package endtoend

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// An HTTP request adds a message to the outbox. Its consumer adds another, which takes the
// same way. Each span must be the child of the one before.
func TestOneTraceOverEveryBroker(t *testing.T) {
	t.Parallel()
	for _, target := range targets() {
		if forwarding[target.name] == nil {
			continue
		}
		t.Run(target.name, func(t *testing.T) {
			t.Parallel()
			if got, want := traceOver(t, target, true), "server producer consumer producer consumer"; got != want {
				t.Errorf("the kinds of the spans are %q, want %q", got, want)
			}
		})
	}
	t.Run("without OnAdd the trace ends at the outbox", func(t *testing.T) {
		if got := traceOver(t, targets()[0], false); got != "consumer" {
			t.Errorf("the kinds of the spans are %q", got)
		}
	})
}

// traceOver returns the kinds of the last handler's span and its ancestors.
func traceOver(t *testing.T, target target, onAdd bool) string {
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	s, err := target.open(ctx, forwarding[target.name](t), servers.UniqueName("traced"))
	if err != nil {
		t.Fatal(err)
	}
	pool := must.Get(pgxstore.Open(ctx, migrated(t)))
	defer pool.Close()
	store, spans := pgxstore.New(pool, pgxstore.Config{}), tracetest.NewSpanRecorder()
	tracing := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	telemetry := must.Get(otelyekbar.New(otelyekbar.Config{TracerProvider: tracing}))
	config := outbox.Config{Source: "/shop"}
	if onAdd {
		config.OnAdd = telemetry.OnAdd
	}
	box := must.Get(outbox.New(store, config))
	add := func(ctx context.Context, tx pgx.Tx, kind string) error {
		return box.Add(ctx, tx, &yekbar.Message{Topic: s.topic, Type: kind, OrderingKey: kind, Payload: []byte("{}")})
	}
	otelhttp.NewHandler(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		err = store.InTx(r.Context(), func(ctx context.Context, tx pgx.Tx) error { return add(ctx, tx, "first") })
	}), "order", otelhttp.WithTracerProvider(tracing)).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))

	var last trace.SpanID
	consumer := must.Get(yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		if m.Type == "first" {
			return add(ctx, tx, "second")
		}
		last = trace.SpanContextFromContext(ctx).SpanID()
		stop()
		return nil
	}, yekbar.Config{Observer: telemetry, Scope: yekbar.ScopeGlobal, Retention: yekbar.KeepForever}))
	w := must.Get(worker.New(s.source, consumer, worker.Config{Observer: telemetry}))
	relay := must.Get(outbox.NewRelay(store, s.publisher, outbox.RelayConfig{Observer: telemetry}))
	if err := errors.Join(err, worker.RunAll(ctx, w, relay), s.publisher.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	return ancestors(spans, last, func(s sdktrace.ReadOnlySpan) string { return s.SpanKind().String() })
}

// A request with an Idempotency-Key plans an effect. The trace's context waits in PostgreSQL
// for a worker, and reaches the destination.
func TestOneTraceFromARequestToAnEffect(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	defer stop()
	pool := must.Get(pgxstore.Open(ctx, migrated(t)))
	defer pool.Close()
	store, spans := pgxstore.New(pool, pgxstore.Config{}), tracetest.NewSpanRecorder()
	tracing := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	telemetry := must.Get(otelyekbar.New(otelyekbar.Config{TracerProvider: tracing}))
	traced := func(name string, h http.Handler) *httptest.Server {
		s := httptest.NewServer(otelhttp.NewHandler(h, name, otelhttp.WithTracerProvider(tracing), otelhttp.WithPropagators(propagation.TraceContext{}),
			otelhttp.WithSpanNameFormatter(func(string, *http.Request) string { return name })))
		t.Cleanup(s.Close)
		return s
	}

	var last trace.SpanID
	bank := traced("bank", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		last = trace.SpanContextFromContext(r.Context()).SpanID()
	}))
	charge := must.Get(effect.New("charge", store, func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		r := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, bank.URL, nil))
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(r.Header))
		answer, err := bank.Client().Do(r)
		if err != nil {
			return nil, err
		}
		return nil, answer.Body.Close()
	}, func(context.Context, pgx.Tx, *effect.Call, []byte) error {
		stop()
		return nil
	}, effect.Config{Consumer: yekbar.Config{Observer: telemetry}}))
	orders := must.Get(httpkey.New("shop", store, func(_ http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
		return charge.Plan(r.Context(), tx, &yekbar.Message{})
	}, httpkey.Config{Caller: httpkey.Anyone, Observer: telemetry, Logger: slog.New(slog.DiscardHandler)}))
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}", orders)
	mux.HandleFunc("POST /read", func(w http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1))
		orders.ServeHTTP(w, r)
	})
	shop := traced("shop", mux)
	// The body's wrapper of otelhttp doesn't hide that a byte is missing.
	for path, want := range map[string]int{"/orders/1017": http.StatusOK, "/read": http.StatusInternalServerError} {
		r := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, shop.URL+path, strings.NewReader("tea")))
		r.Header.Set("Idempotency-Key", "k")
		answer := must.Get(shop.Client().Do(r))
		if _ = answer.Body.Close(); answer.StatusCode != want {
			t.Fatalf("%s answers %d, want %d", path, answer.StatusCode, want)
		}
	}
	if err := must.Get(charge.Worker(worker.Config{})).Run(ctx); err != nil {
		t.Fatal(err)
	}
	shop.Close() // these wait for the ends of their spans
	bank.Close()
	if got, want := ancestors(spans, last, sdktrace.ReadOnlySpan.Name), "shop process POST /orders/{id} create call charge bank"; got != want {
		t.Errorf("the spans are %q, want %q", got, want)
	}
}

// ancestors describes a span and those above it, from the top.
func ancestors(spans *tracetest.SpanRecorder, last trace.SpanID, describe func(sdktrace.ReadOnlySpan) string) (all string) {
	byID := map[trace.SpanID]sdktrace.ReadOnlySpan{}
	for _, span := range spans.Ended() {
		byID[span.SpanContext().SpanID()] = span
	}
	for span := byID[last]; span != nil; span = byID[span.Parent().SpanID()] {
		all = describe(span) + " " + all
	}
	return strings.TrimSpace(all)
}
