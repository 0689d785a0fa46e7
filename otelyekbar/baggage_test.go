package otelyekbar_test

import (
	"context"
	"slices"
	"testing"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/propagation"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/otelyekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// docs/production/telemetry.md says when baggage reaches a handler.
func TestBaggageReachesAHandlerOutsideOfBatches(t *testing.T) {
	otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{}))
	t.Cleanup(func() { otel.SetTextMapPropagator(propagation.NewCompositeTextMapPropagator()) })
	r := record(otelyekbar.Config{})

	request := baggage.ContextWithBaggage(t.Context(), must(baggage.Parse("tenant=acme")))
	added := func(id string) *yekbar.Message {
		m := &yekbar.Message{ID: id, Topic: "orders"}
		r.OnAdd(request, m)
		return m
	}

	var got []string
	consumer := must(yekbar.NewConsumer("inventory", memtest.New(), func(ctx context.Context, _ *memstore.Tx, _ *yekbar.Message) error {
		got = append(got, baggage.FromContext(ctx).String())
		return nil
	}, yekbar.Config{Observer: r}))

	must(consumer.Process(t.Context(), added("alone")))
	consumer.ProcessBatch(t.Context(), []*yekbar.Message{added("first"), added("second")})
	if want := []string{"tenant=acme", "", ""}; !slices.Equal(got, want) {
		t.Errorf("the handler got the baggage %q, want %q", got, want)
	}
}
