package adapter_test

import (
	"context"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

func TestBacklogOutlastsItsProcess(t *testing.T) {
	waiting := broker.Loss{Partition: "my orders", Log: "old", From: "8", To: "12"}
	var first adapter.Backlog
	first.Note(waiting)
	if first.Bookmark() != "" {
		t.Error("the backlog of the start was noted")
	}
	first.Note(waiting)
	first.Reached("my orders", "another log", "100")

	for name, c := range map[string]struct {
		position, log string // as stored
		gone          bool
		lostFrom      string
	}{
		"nothing was handled":          {"8", "old", true, "8"},
		"a part was handled":           {"10", "old", true, "10"},
		"all was handled":              {"12", "old", true, ""},
		"the log still exists":         {"8", "old", false, ""},
		"the position is of a new log": {"1", "new", true, ""},
		"there is no position":         {"", "old", true, ""},
	} {
		lostFrom := ""
		watch := broker.LossWatch{
			Bookmark:  "nats 1 2" + first.Bookmark(),
			Positions: map[string]string{"my orders": c.position},
			Keep: func(_ context.Context, found []broker.Loss) error {
				lostFrom = found[0].From
				return nil
			},
		}
		var losses adapter.Losses
		losses.Watch(watch)

		var next adapter.Backlog
		next.Load(watch, func(string) string { return c.log })
		next.LoseIf(func(broker.Loss) bool { return c.gone }, &losses)
		if err := losses.Flush(t.Context()); err != nil || lostFrom != c.lostFrom {
			t.Errorf("%s: the loss begins at %q, want %q: %v", name, lostFrom, c.lostFrom, err)
		}
	}
}
