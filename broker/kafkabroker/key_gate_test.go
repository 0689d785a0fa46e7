package kafkabroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

func TestOnlyATopicOfAnotherPartitionerIsRefused(t *testing.T) {
	t.Parallel()
	judge := func(keys ...[]sampledKey) Placement {
		return keySample{6, slices.Concat(keys...)}.placement("orders", Java, sampledAt)
	}
	for name, test := range map[string]struct {
		placement Placement
		refused   bool
	}{
		"sarama's keys":              {judge(placed(Sarama, 6, 0, 100)), true},
		"an empty topic":             {judge(), false},
		"its own keys":               {judge(placed(Java, 6, 0, 100)), false},
		"added partitions":           {judge(placed(Java, 3, 0, 100)), false},
		"too few keys to tell":       {judge(placed(Sarama, 6, 0, 3)), false},
		"it already sends there":     {judge(placed(Sarama, 6, 0, 100), placed(Java, 6, 100, 100)), false},
		"a topic that it can't read": {Placement{Err: errors.ErrUnsupported}, false},
	} {
		comparisons := 0
		gate := &keyGate{compare: func(context.Context, string) Placement {
			comparisons++
			return test.placement
		}}
		keyless, keyed := &yekbar.Message{Topic: "orders"}, &yekbar.Message{Topic: "orders", OrderingKey: "tea"}

		if got := gate.check(t.Context(), []*yekbar.Message{keyless}); len(got) > 0 || comparisons > 0 {
			t.Errorf("%s: before the first key, it has compared %d times, and refuses %v", name, comparisons, got)
		}
		for _, m := range []*yekbar.Message{keyed, keyed, keyless} {
			err := gate.check(t.Context(), []*yekbar.Message{m})["orders"]
			if (err != nil) != test.refused || comparisons != 1 {
				t.Errorf("%s: error %v after %d comparisons; want one comparison, and a refusal: %v", name, err, comparisons, test.refused)
			}
			if err == nil {
				continue
			}
			if err = publishProblem(m, err); !errors.Is(err, broker.ErrOutage) || !strings.Contains(fmt.Sprint(err), "set partitioner=sarama") {
				t.Errorf("%s: error %v, want an outage that names the option", name, err)
			}
		}
	}
}

func TestAnInterruptedComparisonIsRepeated(t *testing.T) {
	t.Parallel()
	gate := &keyGate{compare: func(ctx context.Context, _ string) Placement {
		if err := ctx.Err(); err != nil {
			return Placement{Err: err}
		}
		return keySample{6, placed(Sarama, 6, 0, 100)}.placement("orders", Java, sampledAt)
	}}
	ms := []*yekbar.Message{{Topic: "orders", OrderingKey: "tea"}}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := gate.check(ended, ms)["orders"]; !errors.Is(err, context.Canceled) {
		t.Errorf("the interrupted call has the error %v", err)
	}
	if gate.check(t.Context(), ms)["orders"] == nil {
		t.Error("the next call may send")
	}
}
