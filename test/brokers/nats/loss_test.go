package nats

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// sourceWithLosses opens a source, and returns the losses that it reports.
func (s *subscription) sourceWithLosses(t testing.TB) (*natsbroker.Source, chan natsbroker.Loss) {
	t.Helper()
	all := make(chan natsbroker.Loss, 100)
	s.config.OnLoss = func(l natsbroker.Loss) { all <- l }
	s.config.Logger = slog.New(slog.DiscardHandler)
	source := s.source(t)
	t.Cleanup(func() { _ = source.Close(context.WithoutCancel(t.Context())) })
	return source, all
}

// TestLossesAreReported has a stream remove messages before the consumer gets them. The
// remaining messages must arrive, and the loss must be reported once.
func TestLossesAreReported(t *testing.T) {
	t.Parallel()
	purge := func(t *testing.T, s *subscription) {
		stream, err := s.js.Stream(t.Context(), s.config.Stream)
		if err == nil {
			err = stream.Purge(t.Context(), jetstream.WithPurgeKeep(10))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	expired := func(t *testing.T, s *subscription) {
		deadline := time.Now().Add(20 * time.Second)
		for {
			stream, err := s.js.Stream(t.Context(), s.config.Stream)
			if err != nil || time.Now().After(deadline) {
				t.Fatalf("the messages don't expire: %v", err)
			}
			if stream.CachedInfo().State.Msgs == 0 {
				return
			}
		}
	}
	for _, test := range []struct {
		name   string
		stream jetstream.StreamConfig
		lose   func(*testing.T, *subscription)
		before bool // test it also with a loss before the source is opened; a purge moves the consumer
		left   int  // how many messages remain; -1: any number
	}{
		{name: "MaxMsgs", stream: jetstream.StreamConfig{MaxMsgs: 10}, before: true, left: 10},
		{name: "MaxMsgs of a work queue", stream: jetstream.StreamConfig{MaxMsgs: 10, Retention: jetstream.WorkQueuePolicy}, before: true, left: 10},
		{name: "MaxBytes", stream: jetstream.StreamConfig{MaxBytes: 1000}, before: true, left: -1},
		{name: "MaxAge", stream: jetstream.StreamConfig{MaxAge: 300 * time.Millisecond, Duplicates: 200 * time.Millisecond}, lose: expired, before: true},
		{name: "purge", lose: purge, left: 10},
	} {
		for _, filtered := range []bool{false, true} {
			for _, before := range []bool{false, true} {
				if before && !test.before || filtered && test.stream.Retention == jetstream.WorkQueuePolicy {
					continue // other consumers of a work queue acknowledge messages, so that a gap is no loss
				}
				t.Run(fmt.Sprintf("%s, filtered %v, before the source %v", test.name, filtered, before), func(t *testing.T) {
					t.Parallel()
					c, subject := test.stream, servers.UniqueName("orders")
					c.Subjects = []string{subject}
					if filtered {
						c.Subjects = append(c.Subjects, subject+".other")
					}
					s := newSubscriptionOn(t, c, subject)
					s.subject = subject
					lose := func() {
						s.publish(t, 30)
						if test.lose != nil {
							test.lose(t, s)
						}
					}
					if before {
						lose()
					}

					// The server counts a removed message at once, and a new one later. For a moment it
					// can say that none waits, and then a filtered source doesn't know of a loss.
					if before && test.left != 0 {
						await.True(t, waitTimeout, "waiting messages", func() bool { return s.info(t).NumPending > 0 })
					}
					source, losses := s.sourceWithLosses(t)
					last := uint64(30)
					if !before {
						s.publishRaw(t)
						last++
						if _, err := source.Receive(t.Context(), 1); err != nil { // it stays unacknowledged
							t.Fatal(err)
						}
						lose()
					}
					if filtered && test.left == 0 {
						return // no message is waiting, so it is unknown whether the lost ones were for this consumer
					}
					n := 0
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
					defer cancel()
					for ctx.Err() == nil {
						ds, err := source.Receive(ctx, 100)
						if err != nil && ctx.Err() == nil {
							t.Fatal(err)
						}
						n += len(ds)
					}
					l := receiveFrom(t, losses, test.name)
					if test.left >= 0 && n != test.left || l.Messages != uint64(30-n) || l.From > last-29 || l.To != last+1-uint64(n) || l.AtMost != filtered {
						t.Errorf("%d messages arrived, and the reported loss is %+v", n, l)
					}
					if len(losses) > 0 {
						t.Errorf("a second loss was reported: %+v", <-losses)
					}
				})
			}
		}
	}
}

// TestNoFalseLosses has a stream remove messages that were delivered, with gaps, other
// consumers and redeliveries. No loss may be reported.
func TestNoFalseLosses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]jetstream.StreamConfig{
		"limits": {MaxMsgs: 5}, "work queue": {Retention: jetstream.WorkQueuePolicy}, "interest": {Retention: jetstream.InterestPolicy},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSubscriptionOn(t, c)
			source, losses := s.sourceWithLosses(t)
			other := s.source(t)
			defer func() { _ = other.Close(context.WithoutCancel(t.Context())) }()
			for end, i := time.Now().Add(5*time.Second), 0; time.Now().Before(end); i++ {
				s.publishRaw(t)
				from := source
				if i%3 == 0 {
					from = other
				}
				ds, err := from.Receive(t.Context(), 1)
				if err != nil {
					t.Fatal(err)
				}
				if i%10 == 0 {
					if err := ds[0].Nack(t.Context(), 0); err != nil {
						t.Fatal(err)
					}
					if ds, err = from.Receive(t.Context(), 1); err != nil {
						t.Fatal(err)
					}
				}
				if err := ds[0].Ack(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if len(losses) > 0 {
				t.Error(strconv.Itoa(len(losses)) + " losses were reported: " + (<-losses).String())
			}
		})
	}
}
