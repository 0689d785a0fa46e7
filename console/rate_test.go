package console

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func TestTheEffectsPageSaysWhyEffectsWait(t *testing.T) {
	for pause, want := range map[time.Duration]string{0: "is at its rate limit", time.Hour: "has asked for a pause"} {
		l := newLab(t, Config{})
		l.unknown("order-1")
		effect := l.held("dead")[0].Consumer
		_, _, err := l.store.TakeTurn(t.Context(), effect, time.Hour, 0)
		must.Succeed(l, err)
		must.Succeed(l, l.store.PauseCalls(t.Context(), effect, pause))
		l.get("effects").says(want)
	}
}
