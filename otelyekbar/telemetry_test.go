package otelyekbar_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The tests with brokers are in test/brokers/endtoend, and those with Prometheus
// in test/program/examples.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type recorder struct {
	*otelyekbar.Telemetry
	spans   *tracetest.SpanRecorder
	metrics *sdkmetric.ManualReader
}

func record(c otelyekbar.Config) recorder {
	r := recorder{spans: tracetest.NewSpanRecorder(), metrics: sdkmetric.NewManualReader()}
	c.TracerProvider = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(r.spans))
	c.MeterProvider = sdkmetric.NewMeterProvider(sdkmetric.WithReader(r.metrics))
	r.Telemetry = must(otelyekbar.New(c))
	return r
}

// traced returns a message of the trace with the number n.
func traced(n int) *yekbar.Message {
	m := &yekbar.Message{ID: strconv.Itoa(n), Topic: "orders"}
	m.Header.Add("Traceparent", fmt.Sprintf("00-%032d-%016[1]d-01", n))
	return m
}

func TestEachMessageOfABatchKeepsItsTrace(t *testing.T) {
	r, store := record(otelyekbar.Config{}), memtest.New()
	box := must(outbox.New(store, outbox.Config{OnAdd: r.OnAdd}))
	consumer := must(yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		next := &yekbar.Message{Topic: "taken.v" + m.ID}
		err := box.Add(ctx, tx, next)
		if next.Header != nil {
			t.Error("Add has changed the caller's headers")
		}
		return err
	}, yekbar.Config{Observer: r}))
	consumer.ProcessBatch(t.Context(), []*yekbar.Message{traced(1), traced(2)})
	names, links := map[string]string{}, 0
	for _, s := range r.spans.Ended() {
		names[strings.TrimLeft(s.SpanContext().TraceID().String(), "0")] += s.Name() + ";"
		links += len(s.Links())
	}
	if names["1"] != "create taken.v1;process orders;" || names["2"] != "create taken.v2;process orders;" || len(names) != 3 || links != 4 {
		t.Errorf("the traces are %v with %d links; want one for each message, linked both ways with that of the batch", names, links)
	}
}

// The conventions ask for a link to the span that created a message, also if that is the parent.
func TestASpanLinksToTheCreationOfItsMessage(t *testing.T) {
	for _, name := range []string{"publish", "process", "settle", "call", "ask"} {
		r := record(otelyekbar.Config{})
		for _, m := range []*yekbar.Message{traced(1), {ID: "untraced"}} {
			if _, end := r.Observe(t.Context(), yekbar.Operation{Name: name, Messages: []*yekbar.Message{m}}); end != nil {
				end(yekbar.OperationEnd{})
			}
		}
		s := r.spans.Ended()
		if len(s) != 2 || len(s[0].Links()) != 1 || !s[0].Links()[0].SpanContext.Equal(s[0].Parent()) || len(s[1].Links()) != 0 {
			t.Errorf("%s: the spans are %v", name, tracetest.SpanStubsFromReadOnlySpans(s))
		}
	}
}

// Two messages of one batch plan an effect each. The first call of each gets no answer.
func TestAnEffectBelongsToTheTraceThatPlannedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, store := record(otelyekbar.Config{}), memtest.New()
		charge := must(effect.New("charge", store, func(ctx context.Context, _ *effect.Call) ([]byte, error) {
			_, span := trace.SpanFromContext(ctx).TracerProvider().Tracer("bank").Start(ctx, "POST")
			span.End()
			return nil, errors.New("no answer")
		}, nil, effect.Config{
			Ask:      func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, true, nil },
			Consumer: yekbar.Config{Observer: r},
		}))
		orders := must(yekbar.NewConsumer("shop", store, func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
			return charge.Plan(ctx, tx, &yekbar.Message{})
		}, yekbar.Config{Observer: r}))
		orders.ProcessBatch(t.Context(), []*yekbar.Message{traced(1), traced(2)})
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		if err := must(charge.Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)})).Run(ctx); err != nil {
			t.Fatal(err)
		}
		names, traces := map[trace.SpanID]string{}, map[string][]string{}
		for _, s := range r.spans.Started() {
			names[s.SpanContext().SpanID()] = s.Name()
			id := strings.TrimLeft(s.SpanContext().TraceID().String(), "0")
			traces[id] = append(traces[id], names[s.Parent().SpanID()]+" > "+s.Name())
		}
		want := []string{" > process orders", "process orders > create", "create > call charge", "call charge > POST", "create > ask charge", "create > process charge"}
		if !slices.Equal(traces["1"], want) || !slices.Equal(traces["2"], want) || len(traces) != 3 {
			t.Errorf("the traces are %q, want that of the batch and twice %q", traces, want)
		}
	})
}

func TestSpansHaveTheOutcomeAndNoErrorText(t *testing.T) {
	r := record(otelyekbar.Config{})
	consumer := must(yekbar.NewConsumer("inventory", memtest.New(), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		switch m.ID {
		case "bad":
			return yekbar.Permanent(errors.New("secret"))
		case "plans":
			return &yekbar.ConflictError{Consumer: "charge", MessageID: "plans"}
		}
		return nil
	}, yekbar.Config{Observer: r}))
	wants := []string{"yekbar.outcome=applied", "yekbar.outcome=duplicate", "error.type=conflict", "error.type=permanent", "error.type=permanent"}
	for i, m := range []*yekbar.Message{{ID: "a"}, {ID: "a"}, {ID: "a", Payload: []byte("secret")}, {ID: "bad"}, {ID: "plans"}} {
		_, _ = consumer.Process(t.Context(), m)
		s := r.spans.Ended()[i]
		set := attribute.NewSet(s.Attributes()...)
		if got := fmt.Sprint(set.Encoded(attribute.DefaultEncoder()), s.Status(), s.Events()); !strings.Contains(got, wants[i]) || strings.Contains(got, "secret") {
			t.Errorf("span %d has %s, want %s", i, got, wants[i])
		}
	}
}

func TestSentMessagesAreCountedByTemplateAndResult(t *testing.T) {
	r := record(otelyekbar.Config{Template: func(string) string { return "orders.{id}" }})
	_, end := r.Observe(t.Context(), yekbar.Operation{Name: "publish", Messages: []*yekbar.Message{{Topic: "orders.1"}, {Topic: "orders.2"}, {Topic: "orders.3"}}})
	end(yekbar.OperationEnd{Err: &broker.PublishError{Confirmed: []int{0, 2}, Failed: map[int]error{1: broker.ErrTooLarge}}})
	var data metricdata.ResourceMetrics
	if err := r.metrics.Collect(t.Context(), &data); err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, m := range data.ScopeMetrics[0].Metrics {
		sum, _ := m.Data.(metricdata.Sum[int64])
		for _, p := range sum.DataPoints {
			kind, _ := p.Attributes.Value("error.type")
			got[kind.AsString()] = p.Value
		}
	}
	if len(got) != 2 || got[""] != 2 || got["too_large"] != 1 {
		t.Errorf("sent messages by error: %v", got)
	}
}

// BenchmarkTelemetry measures a message that is processed and settled in memory. Spans are
// recorded, but not exported.
func BenchmarkTelemetry(b *testing.B) {
	with := func(s sdktrace.Sampler) yekbar.Observer {
		return must(otelyekbar.New(otelyekbar.Config{
			TracerProvider: sdktrace.NewTracerProvider(sdktrace.WithSampler(s), sdktrace.WithSyncer(tracetest.NewNoopExporter())),
			MeterProvider:  sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())),
		}))
	}
	for name, o := range map[string]yekbar.Observer{"none": nil, "metrics": with(sdktrace.NeverSample()), "metrics and spans": with(sdktrace.AlwaysSample())} {
		b.Run(name, func(b *testing.B) {
			consumer := must(yekbar.NewConsumer("inventory", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Observer: o}))
			b.ReportAllocs()
			for n := 1; b.Loop(); n++ {
				m := traced(n)
				must(consumer.Process(b.Context(), m))
				if o != nil {
					_, end := o.Observe(b.Context(), yekbar.Operation{Name: "settle", Consumer: "inventory", Messages: []*yekbar.Message{m}})
					end(yekbar.OperationEnd{})
				}
			}
		})
	}
}

var _ service.Telemetry = (*otelyekbar.Telemetry)(nil)

func TestWatchAllTellsWorkersOfOneNameApart(t *testing.T) {
	r := record(otelyekbar.Config{})
	charge := must(effect.New("charge", memtest.New(), effect.HTTP{}.Do, nil, effect.Config{}))
	stop := must(r.WatchAll([]*worker.Worker{must(charge.Worker(worker.Config{})), must(charge.Worker(worker.Config{}))}, nil))
	healthy := func() (n int) {
		var all metricdata.ResourceMetrics
		must(0, r.metrics.Collect(t.Context(), &all))
		for _, scope := range all.ScopeMetrics {
			for _, m := range scope.Metrics {
				if m.Name == "yekbar.worker.healthy" {
					n += len(m.Data.(metricdata.Gauge[float64]).DataPoints)
				}
			}
		}
		return n
	}
	if before, err, after := healthy(), stop(), healthy(); before != 2 || err != nil || after != 0 {
		t.Errorf("%d workers are reported, and %d after stop (%v); want 2 and 0", before, after, err)
	}
}

func TestAnUnknownLagIsNotReported(t *testing.T) {
	r := record(otelyekbar.Config{})
	charge := must(effect.New("charge", memtest.New(), effect.HTTP{}.Do, nil, effect.Config{}))
	must(r.Watch(must(charge.Worker(worker.Config{}))))

	var all metricdata.ResourceMetrics
	must(0, r.metrics.Collect(t.Context(), &all))
	reported := map[string]bool{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		reported[m.Name] = true
	}
	if reported["yekbar.worker.lag"] || !reported["yekbar.worker.healthy"] {
		t.Errorf("a worker without a delivery reports %v, want its health and no lag", reported)
	}
}
