package memstore_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Delays and leases depend only on the store's clock. Later moves it, and so
// does the clock of a synctest bubble.
func TestClock(t *testing.T) {
	for name, later := range map[string]func(*memtest.Store, time.Duration){
		"Later":    func(s *memtest.Store, d time.Duration) { s.Later(d) },
		"synctest": func(_ *memtest.Store, d time.Duration) { time.Sleep(d) }, //nolint:forbidigo // the bubble's clock
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := memtest.New()
				h := &yekbar.HeldMessage{Consumer: "c", MessageID: "m", State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Delay: time.Minute}
				if ok, err := s.Hold(t.Context(), h, storage.AnyVersion); err != nil || !ok {
					t.Fatal(ok, err)
				}
				due := func(want int) {
					t.Helper()
					hs, err := s.TakeDue(t.Context(), "c", 10, time.Hour)
					if err != nil || len(hs) != want {
						t.Errorf("%d messages are due, %v; want %d", len(hs), err, want)
					}
				}
				due(0)
				later(s, time.Minute)
				due(1)
				later(s, time.Hour-time.Second)
				due(0)
				later(s, time.Second)
				due(1)
				if a, err := s.Start(t.Context(), "c", "n", time.Minute); err != nil || a.Running {
					t.Error(a, err)
				}
				later(s, time.Minute)
				if a, err := s.Start(t.Context(), "c", "n", time.Minute); err != nil || a.Crashed != 1 {
					t.Error(a, err)
				}
			})
		})
	}
}
