package worker

import (
	"testing"
	"time"
)

func TestProbePause(t *testing.T) {
	for r, most := range map[probeResult]time.Duration{
		{state: dbUnavailable}:                          5 * time.Second,
		{dbUnavailable, burst{messages: 100}}:           5 * time.Second,
		{state: dbSelfPaused}:                           5 * time.Second,
		{dbSelfPaused, burst{messages: 20}}:             250 * time.Millisecond,
		{dbSelfPaused, burst{messages: 4999}}:           20 * time.Millisecond,
		{dbSelfPaused, burst{messages: 5000}}:           5 * time.Second,
		{dbSelfPaused, burst{messages: 20, probes: 60}}: 5 * time.Second,
	} {
		if d := probePause(r, 100); d < most/2 || d > most {
			t.Errorf("the pause after %+v is %v, want up to %v", r, d, most)
		}
	}
}
