package coretest

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
)

func TestBackoffPause(t *testing.T) {
	b := yekbar.Backoff{Min: 10 * time.Millisecond, Max: time.Second}
	for failures, whole := range map[int]time.Duration{0: 10 * time.Millisecond, 1: 10 * time.Millisecond, 2: 20 * time.Millisecond, 7: 640 * time.Millisecond, 8: time.Second, 1 << 40: time.Second} {
		for range 100 {
			if d := b.Pause(failures); d < whole/2 || d > whole {
				t.Fatalf("after %d failures: %v; want between %v and %v", failures, d, whole/2, whole)
			}
		}
	}
	if d := (yekbar.Backoff{}).Pause(3); d != 0 {
		t.Errorf("zero Backoff: %v", d)
	}
}
