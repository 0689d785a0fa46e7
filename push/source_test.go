package push_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
)

func open(t *testing.T, c push.Config) *push.Source {
	c.Subscription = "orders"
	if c.Logger == nil {
		c.Logger = quiet
	}
	s := must.Get(push.New(c))
	t.Cleanup(func() { wantError(t, s.Close(context.Background()), nil) })
	return s
}

func item(id, payload string) push.Item {
	return push.Item{Message: &yekbar.Message{ID: id, Payload: []byte(payload)}}
}

// begin returns when a call waits or has ended.
func begin(ctx context.Context, s *push.Source, items ...push.Item) <-chan []error {
	results := make(chan []error, 1)
	go func() { results <- s.HandleAll(ctx, items...) }()
	synctest.Wait()
	return results
}

func want[T any](t *testing.T, name string, got, want T) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

func wantError(t *testing.T, got error, all ...error) {
	t.Helper()
	for _, want := range all {
		if !errors.Is(got, want) {
			t.Errorf("got the error %v, want %v", got, want)
		}
	}
}

func wantText(t *testing.T, got any, part string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), part) {
		t.Errorf("got %v, want a text with %q", got, part)
	}
}

func TestAWrongConfigIsRefused(t *testing.T) {
	_, err := push.New(push.Config{QueueWait: time.Second, MaxAttempts: 5, Lease: -1, Order: 9})
	for _, part := range []string{"Subscription", "remove QueueWait", "negative", "Order"} {
		wantText(t, err, part)
	}
}

func TestNoWaitingItemOvertakesAFailedOne(t *testing.T) {
	for _, givenBack := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := open(t, push.Config{Lease: time.Second})
			results := begin(t.Context(), s, item("1", ""), item("2", ""), item("3", ""))
			begin(t.Context(), s, item("another call", ""))
			ds := must.Get(s.Receive(t.Context(), 2))
			wantError(t, ds[0].Ack(t.Context()), nil)
			if givenBack {
				wantError(t, ds[1].Nack(t.Context(), 0), nil)
			}
			<-time.After(time.Minute)
			want(t, "the next message", must.Get(must.Get(s.Receive(t.Context(), 1))[0].Message()).ID, "another call")
			for i, err := range <-results {
				want(t, "it must come again", errors.Is(err, push.ErrAgain), i > 0)
			}
		})
	}
}

func TestACallerMayReuseItsBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, it := open(t, push.Config{Lease: time.Second}), item("1", "tea")
		results := begin(t.Context(), s, it)
		d := must.Get(s.Receive(t.Context(), 1))[0]
		<-results
		copy(it.Message.Payload, "rum")
		want(t, "the payload", string(must.Get(d.Message()).Payload), "tea")
	})
}

// A worker that is paused or has lost its database calls no Receive, while callers go on.
func TestRefusedMessagesLeaveTheMemory(t *testing.T) {
	s, it := open(t, push.Config{QueueWait: time.Millisecond}), item("1", "")
	kept := weak.Make(it.Message)
	wantError(t, s.Handle(t.Context(), it), push.ErrAgain)
	for i := 0; i < 1000 && kept.Value() != nil; i++ {
		runtime.GC()
	}
	want(t, "the message is still in memory", kept.Value() != nil, false)
}

func TestTheFirstItemsWithoutAttemptAreWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, items := open(t, push.Config{}), slices.Repeat([]push.Item{item("1", "")}, 1003)
		items[0].Attempt, items[1002].Attempt = 1, 2
		begin(t.Context(), s, items...)
		for i, d := range must.Get(s.Receive(t.Context(), len(items))) {
			_, redelivered := d.Attempt()
			want(t, fmt.Sprint("item ", i), redelivered, i != 0 && i != 1001)
		}
	})
}

func TestWarnings(t *testing.T) {
	for _, c := range []struct {
		config  push.Config
		item    push.Item
		noOne   bool
		warning string
	}{
		{config: push.Config{Redelivery: time.Hour}},
		{config: push.Config{MaxAttempts: 5}, item: push.Item{Attempt: 1, ReceivedAt: time.Now()}},
		{warning: "Item.ReceivedAt"},
		{config: push.Config{Redelivery: time.Hour, MaxAttempts: 5}, warning: "Item.Attempt"},
		{config: push.Config{Redelivery: time.Hour}, noOne: true, warning: "no worker"},
	} {
		var log strings.Builder
		synctest.Test(t, func(t *testing.T) {
			c.config.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			c.item.Message = &yekbar.Message{ID: "1"}
			s := open(t, c.config)
			begin(t.Context(), s, c.item, c.item)
			if !c.noOne {
				must.Get(s.Receive(t.Context(), 1))
			}
			<-time.After(time.Hour)
		})
		wantText(t, &log, c.warning)
		want(t, "lines of "+log.String(), strings.Count(log.String(), "\n"), min(1, len(c.warning)))
	}
}
