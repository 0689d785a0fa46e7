package effect_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// A tracer gives each planned message another trace, and notes the trace of each operation.
type tracer struct {
	traces int
	ended  []string
}

type traceKey struct{}

func (t *tracer) OnAdd(_ context.Context, m *yekbar.Message) {
	t.traces++
	m.Header.Set("traceparent", fmt.Sprint("trace-", t.traces))
}

func (t *tracer) Observe(ctx context.Context, op yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	trace := op.Messages[0].Header.Get("traceparent")
	return context.WithValue(ctx, traceKey{}, trace), func(e yekbar.OperationEnd) {
		t.ended = append(t.ended, fmt.Sprint(op.Name, " ", op.Consumer, " ", trace, " ", e.Err))
	}
}

// The calls of an effect and the change that follows belong to the trace that planned it.
// Planning it again in another trace is no conflict, even if headers are compared.
func TestEffectContinuesTheTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, b, traces := newLab(t), &bank{answers: failures(errTimeout)}, &tracer{}
		e := l.effect(func(ctx context.Context, c *effect.Call) ([]byte, error) {
			if trace := ctx.Value(traceKey{}); trace != "trace-1" {
				t.Errorf("the call runs in the trace %v", trace)
			}
			return b.charge(ctx, c)
		}, put, effect.Config{
			Ask: func(context.Context, *effect.Call) ([]byte, bool, error) { return nil, true, nil },
			Key: func(m *yekbar.Message) string { return m.ID + m.Header.Get("traceparent") },
			Consumer: yekbar.Config{Observer: traces, Fingerprint: func(m *yekbar.Message) []byte {
				return (&yekbar.Message{Payload: fmt.Append(nil, m.Header)}).Fingerprint()
			}},
			Timeout: time.Second,
		})
		m := order("o1")
		l.plan(e, m)
		l.plan(e, m)
		l.run(e, "o1")
		want := []string{"call charge trace-1 no answer", "ask charge trace-1 <nil>", "process charge trace-1 <nil>"}
		if !slices.Equal(traces.ended, want) || !slices.Equal(b.keys, []string{"o1"}) || m.Header != nil {
			t.Errorf("operations %q, want %q; keys %q; the caller's headers %q", traces.ended, want, b.keys, m.Header)
		}
	})
}
