package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
)

// BenchmarkMinutesForAMessage measures all that a worker does for its figures when a message
// arrives, with as many topics as it keeps. Stats.Lag needs a part of that anyway.
func BenchmarkMinutesForAMessage(b *testing.B) {
	f := &figures{writer: minutes.New(minutes.Config{Store: memtest.New()})}
	var jobs [16]*job
	for i := range jobs {
		jobs[i] = &job{
			message:  &yekbar.Message{Topic: fmt.Sprintf("shop.orders.%02d", i)},
			lagSince: time.Now(),
		}
	}

	for i := 0; b.Loop(); i++ {
		f.noteArrival(jobs[i%len(jobs)])
	}
}
