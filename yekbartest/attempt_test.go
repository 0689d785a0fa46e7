package yekbartest_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestAHandlerIsToldTheChosenAttempt(t *testing.T) {
	var number int
	var last bool
	handler := func(ctx context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		number, last = yekbar.AttemptOf(ctx, m)
		return nil
	}
	m := &yekbar.Message{ID: "order-1"}

	must.Get(0, handler(yekbartest.WithAttempt(t.Context(), 2, false), nil, m))
	if number != 2 || last {
		t.Errorf("called directly, the handler was told %d, %v; want 2, false", number, last)
	}

	consumer := must.Get(yekbar.NewConsumer("inventory", memtest.New(), handler, yekbar.Config{}))
	must.Get(consumer.Process(yekbartest.WithAttempt(t.Context(), 10, true), m))
	if number != 10 || !last {
		t.Errorf("called by Process, the handler was told %d, %v; want 10, true", number, last)
	}
}
