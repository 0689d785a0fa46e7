package adapter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

func TestCloseWithARunningCall(t *testing.T) {
	t.Parallel()
	// The call takes a minute, or ends a second after its context.
	for name, test := range map[string]struct {
		cancel        bool
		patience      time.Duration // of Close
		closes, calls time.Duration // when Close and the call return
		cause         error
	}{
		"waits":                  {false, time.Hour, time.Minute, time.Minute, nil},
		"waits with Cancel":      {true, time.Hour, time.Minute, time.Minute, nil},
		"lets the call go on":    {false, 5 * time.Second, 5 * time.Second, time.Minute, nil},
		"cancels and then waits": {true, 5 * time.Second, 6 * time.Second, 6 * time.Second, broker.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c, start := Calls{Cancel: test.cancel}, time.Now()
				call, end, err := c.Begin(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				var others sync.WaitGroup
				defer others.Wait()
				others.Go(func() {
					defer end()
					select {
					case <-time.After(time.Minute):
					case <-call.Done():
						pass(time.Second)
					}
					if took, cause := time.Since(start), context.Cause(call); took != test.calls || !errors.Is(cause, test.cause) {
						t.Errorf("the call took %v and has the cause %v, want %v and %v", took, cause, test.calls, test.cause)
					}
				})
				ctx, cancel := context.WithTimeout(t.Context(), test.patience)
				defer cancel()
				others.Go(func() {
					pass(time.Second)
					if _, _, err := c.Begin(t.Context()); !errors.Is(err, broker.ErrClosed) {
						t.Errorf("while Close waits, Begin returned %v, want ErrClosed", err)
					}
					c.Close(t.Context())
					if time.Since(start) != test.calls {
						t.Errorf("a second Close returned after %v, want %v", time.Since(start), test.calls)
					}
				})
				c.Close(ctx)
				if time.Since(start) != test.closes {
					t.Errorf("Close returned after %v, want %v", time.Since(start), test.closes)
				}
			})
		})
	}
}

func TestARefusedCallIsNotCounted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c Calls
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if _, _, err := c.Begin(ended); !errors.Is(err, context.Canceled) {
			t.Errorf("with a context that has ended, Begin returned %v", err)
		}
		if first, second := c.Refuse(), c.Refuse(); !first || second {
			t.Errorf("Refuse returned %v and %v, want true and false", first, second)
		}
		if _, _, err := c.Begin(ended); !errors.Is(err, broker.ErrClosed) {
			t.Errorf("after Refuse, Begin returned %v, want ErrClosed", err)
		}
		c.Close(t.Context()) // synctest fails the test if this never returns
	})
}

func TestAnEndedCallLeavesNothing(t *testing.T) {
	t.Parallel()
	c := Calls{Cancel: true}
	call, end, err := c.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	end()
	if call.Err() == nil || c.cancels.Len() > 0 {
		t.Errorf("the call's context has the error %v, and %d calls are kept", call.Err(), c.cancels.Len())
	}
}

func TestResult(t *testing.T) {
	t.Parallel()
	explain := func(i int, err error) error { return fmt.Errorf("message %d: %w", i, err) }
	if err := errors.Join(Result(nil, nil), Result(make([]error, 2), explain)); err != nil {
		t.Errorf("without a failed message: %v", err)
	}
	var r *broker.PublishError
	if err := Result([]error{nil, errRefused, nil}, explain); !errors.As(err, &r) {
		t.Fatalf("got %v, want a *PublishError", err)
	}
	if got := fmt.Sprint(r.Confirmed, r.Failed); got != "[0 2] map[1:message 1: refused]" {
		t.Errorf("got %s", got)
	}
}

type publishFunc func([]*yekbar.Message, func(*yekbar.Message) error, func(*yekbar.Message, error) error) error

// publishPastFailures keeps the order of each key, but goes on after a failed message.
func publishPastFailures(ms []*yekbar.Message, send func(*yekbar.Message) error, skipped func(*yekbar.Message, error) error) error {
	errs := make([]error, len(ms))
	_ = PublishInOrder(ms, func(m *yekbar.Message) error {
		errs[slices.Index(ms, m)] = send(m)
		return nil
	}, skipped)
	return Result(errs, nil)
}

func TestAKeyStopsAtAFailedMessage(t *testing.T) {
	t.Parallel()
	judge(t, func(publish publishFunc) error {
		ms := []*yekbar.Message{
			{ID: "a1", OrderingKey: "a"}, {ID: "b1", OrderingKey: "b"}, {ID: "a2", OrderingKey: "a"}, {ID: "x"},
			{ID: "a3", OrderingKey: "a"}, {ID: "b2", OrderingKey: "b"}, {ID: "a4", OrderingKey: "a"}, {ID: "y"},
		}
		var mu sync.Mutex
		start, sent := time.Now(), map[string]time.Duration{}
		err := publish(ms, func(m *yekbar.Message) error {
			mu.Lock()
			sent[m.ID] = time.Since(start)
			mu.Unlock()
			pass(time.Second)
			if m.ID == "a2" || m.ID == "x" {
				return errRefused
			}
			return nil
		}, func(m *yekbar.Message, earlier error) error { return fmt.Errorf("%s after %w", m.ID, earlier) })
		if want := (map[string]time.Duration{"a1": 0, "b1": 0, "x": 0, "y": 0, "a2": time.Second, "b2": time.Second}); !maps.Equal(sent, want) {
			return fmt.Errorf("the messages were sent at %v, want %v", sent, want)
		}
		var r *broker.PublishError
		if !errors.As(err, &r) {
			return fmt.Errorf("got %w, want a *PublishError", err)
		}
		if got, want := fmt.Sprint(r.Confirmed, r.Failed), "[0 1 5 7] map[2:refused 3:refused 4:a3 after refused 6:a4 after refused]"; got != want {
			return fmt.Errorf("got %s, want %s", got, want)
		}
		return nil
	},
		func() publishFunc { return PublishInOrder },
		func() publishFunc { return publishPastFailures })
}
