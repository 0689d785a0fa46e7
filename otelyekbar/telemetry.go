package otelyekbar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// Config configures a Telemetry. The zero value is ready for use.
type Config struct {
	// System names the broker, such as "kafka", "nats" or "rabbitmq". Default: "yekbar".
	System string
	// Template replaces a topic in metrics and in the names of spans. Set it if topics
	// contain IDs or names: for "users.ann", return "users.{name}". Default: the topic,
	// with "{id}" for each e-mail address, UUID, and word with a digit, except versions and words
	// such as "k8s".
	Template func(topic string) string
	// MaxTopics is how many different topics are reported for each consumer, and for the
	// outbox, after Template. Further ones are reported as "_OTHER", and so is a topic
	// longer than 255 bytes. Default: 100.
	MaxTopics int
	// TracerProvider and MeterProvider default to OpenTelemetry's global ones.
	TracerProvider trace.TracerProvider
	MeterProvider  metric.MeterProvider
	// Propagator writes and reads the headers of a trace. Default: W3C Trace Context,
	// and OpenTelemetry's global propagator.
	Propagator propagation.TextMapPropagator
}

// A Telemetry is the yekbar.Observer of any number of consumers, workers and relays. It
// is safe for concurrent use.
type Telemetry struct {
	config          Config
	topics          *topics
	tracer          trace.Tracer
	meter           metric.Meter
	process, client metric.Float64Histogram
	consumed, sent  metric.Int64Counter
	databases       atomic.Int64 // calls of WatchDatabase
}

var _ yekbar.Observer = (*Telemetry)(nil)

// New creates the instruments.
func New(c Config) (*Telemetry, error) {
	if c.MaxTopics < 0 {
		return nil, fmt.Errorf("otelyekbar: Config.MaxTopics is %d: use a positive number, or 0 for 100", c.MaxTopics)
	}
	c.System = cmp.Or(c.System, "yekbar")
	if c.TracerProvider == nil {
		c.TracerProvider = otel.GetTracerProvider()
	}
	if c.MeterProvider == nil {
		c.MeterProvider = otel.GetMeterProvider()
	}
	if c.Propagator == nil { // the global one does nothing until a program sets it
		c.Propagator = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, otel.GetTextMapPropagator())
	}
	t := &Telemetry{config: c, tracer: c.TracerProvider.Tracer(scope), meter: c.MeterProvider.Meter(scope)}
	t.topics = &topics{template: c.Template, limit: cmp.Or(c.MaxTopics, 100), used: map[string]map[string]bool{}}
	var errs [4]error
	t.process, errs[0] = t.histogram(processDuration)
	t.client, errs[1] = t.histogram(clientDuration)
	t.consumed, errs[2] = t.counter(consumed)
	t.sent, errs[3] = t.counter(sent)
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("otelyekbar: create the instruments: %w", err)
	}
	return t, nil
}

func (t *Telemetry) histogram(i instrument) (metric.Float64Histogram, error) {
	// The conventions' buckets, and two more: most transactions take less than 5 ms.
	buckets := metric.WithExplicitBucketBoundaries(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10)
	return t.meter.Float64Histogram(i.name, metric.WithUnit(i.unit), metric.WithDescription(i.description), buckets)
}

func (t *Telemetry) counter(i instrument) (metric.Int64Counter, error) {
	return t.meter.Int64Counter(i.name, metric.WithUnit(i.unit), metric.WithDescription(i.description))
}

// Observe implements yekbar.Observer. It records these spans, and their metrics:
//
//   - A consumer has "process", a worker "settle", and a relay "send".
//   - An effect has "call", "ask" and "process".
//   - An httpkey handler has "process" with its route, as in "process POST /orders/{id}". A
//     status from 400 to 499 is no failure; it has yekbar.outcome=rejected.
//
// Each span links to the span that created its message, also if that is its parent.
func (t *Telemetry) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	kind, duration := trace.SpanKindClient, t.client
	switch op.Name {
	case "process":
		kind, duration = trace.SpanKindConsumer, t.process
	case "publish":
		op.Name = "send"
	case "settle", "call", "ask":
	default:
		return ctx, nil
	}
	begin := time.Now()
	ctx, endSpans := t.startSpans(ctx, op, kind)
	return ctx, func(e yekbar.OperationEnd) {
		endSpans(e)
		err := e.Err
		if len(op.Messages) == 1 {
			err = resultOf(e, 0).Err
		}
		attributes := metric.WithAttributes(t.attributes(op, t.topics.label(op.Consumer, op.Messages...), err)...)
		duration.Record(ctx, time.Since(begin).Seconds(), attributes)
		switch op.Name {
		case "settle": // once for each delivery, however often it was tried
			t.consumed.Add(ctx, 1, attributes)
		case "send":
			for i, m := range op.Messages {
				t.sent.Add(ctx, 1, metric.WithAttributes(t.attributes(op, t.topics.label(op.Consumer, m), resultOf(e, i).Err)...))
			}
		}
	}
}

// isCall reports whether op is a call of an effect to its destination.
func isCall(op yekbar.Operation) bool { return op.Name == "call" || op.Name == "ask" }

// resultOf returns the result of one message of an operation.
func resultOf(e yekbar.OperationEnd, i int) yekbar.BatchResult {
	var partial *broker.PublishError
	switch {
	case e.Rejected:
		return yekbar.BatchResult{}
	case i < len(e.Results):
		return e.Results[i]
	case errors.As(e.Err, &partial) && (partial.Failed[i] != nil || slices.Contains(partial.Confirmed, i)):
		return yekbar.BatchResult{Err: partial.Failed[i]}
	}
	return yekbar.BatchResult{Err: e.Err}
}

// attributes returns those that spans and metrics share. Each has only a few values.
func (t *Telemetry) attributes(op yekbar.Operation, destination string, err error) []attribute.KeyValue {
	all := append(make([]attribute.KeyValue, 0, 8), keySystem.String(t.config.System), keyOperationName.String(op.Name))
	if !isCall(op) { // the conventions have no type for it
		all = append(all, keyOperationType.String(op.Name))
	}
	if op.Consumer != "" {
		all = append(all, keyConsumer.String(op.Consumer))
	}
	if destination != "" && t.config.Template != nil {
		all = append(all, keyTemplate.String(destination))
	} else if destination != "" {
		all = append(all, keyTopic.String(destination))
	}
	if err != nil {
		all = append(all, keyError.String(errorType(op.Consumer, err)))
	}
	return all
}
