package sqlbroker_test

import (
	"maps"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
)

func TestKeepIsCompared(t *testing.T) {
	t.Parallel()
	queues, _ := firstDriver("modernc").newQueues(t)
	source := newSource(t, queues, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour})

	for claims, want := range map[time.Duration]bool{time.Minute: true, time.Hour: false} {
		if cause, err := source.KeepsLonger(t.Context(), claims); err != nil || (cause.Text != "") != want {
			t.Errorf("with claims for %v, KeepsLonger returned %q, %v", claims, cause, err)
		}
	}

	other := newSource(t, queues, sqlbroker.SourceConfig{Queue: "orders"})
	if maps.Equal(source.SharedSettings(), other.SharedSettings()) {
		t.Error("workers wouldn't notice that one of them deletes the messages that a rewind needs")
	}
}
