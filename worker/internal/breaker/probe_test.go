package breaker

import (
	"testing"
	"time"
)

func TestProbePause(t *testing.T) {
	for r, most := range map[Result]time.Duration{
		{Finding: Unavailable}:                        5 * time.Second,
		{Unavailable, Burst{Messages: 100}}:           5 * time.Second,
		{Finding: SelfPaused}:                         5 * time.Second,
		{SelfPaused, Burst{Messages: 20}}:             250 * time.Millisecond,
		{SelfPaused, Burst{Messages: 4999}}:           20 * time.Millisecond,
		{SelfPaused, Burst{Messages: 5000}}:           5 * time.Second,
		{SelfPaused, Burst{Messages: 20, Probes: 60}}: 5 * time.Second,
	} {
		if d := probePause(r, 100); d < most/2 || d > most {
			t.Errorf("the pause after %+v is %v, want up to %v", r, d, most)
		}
	}
}
