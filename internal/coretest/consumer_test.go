package coretest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func TestNewConsumerReportsAllProblemsAtOnce(t *testing.T) {
	f := newFakeStore()
	f.validate = errors.New("store is wrong")
	_, err := yekbar.NewConsumer(" x", f, nil, yekbar.Config{Timeout: -1, Retention: -2, OnConflict: 7, ClaimWait: -1,
		Retry: yekbar.Backoff{Tries: -1, Min: 3, Max: 2}})
	if err == nil {
		t.Fatal("accepted")
	}
	for _, part := range []string{"space", "handler is nil", "store is wrong", "Timeout", "Retention", "OnConflict", "ClaimWait", "Retry is", "Retry.Max"} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("no word of %s in: %v", part, err)
		}
	}
	for _, name := range []string{"", " ", "a\x00", "\xff", strings.Repeat("x", 256)} {
		if _, err := yekbar.NewConsumer(name, newFakeStore(), add, yekbar.Config{}); err == nil {
			t.Errorf("name %q was accepted", name)
		}
	}
	if _, err := yekbar.NewConsumer[*fakeTx]("x", nil, add, yekbar.Config{}); err == nil {
		t.Error("a nil store was accepted")
	}
	if _, err := yekbar.NewStatementConsumer("x", newFakeStore(), func(context.Context, *yekbar.Message) ([]yekbar.Statement, error) { return nil, nil }, yekbar.Config{}); !errors.Is(err, yekbar.ErrUnsupported) {
		t.Errorf("statements over a store without them: %v", err)
	}
}

func TestFunctionsOfTheConfigThatPanic(t *testing.T) {
	c := consumer(t, newFakeStore(), add, yekbar.Config{ID: func(*yekbar.Message) (string, string, error) { panic("oh") }})
	p := (*yekbar.PanicError)(nil)
	if _, err := c.Process(t.Context(), message("1")); !errors.As(err, &p) || !yekbar.CountsAsAttempt(err) {
		t.Errorf("got %v", err)
	}
	c = consumer(t, newFakeStore(), add, yekbar.Config{Fingerprint: func(*yekbar.Message) []byte { return []byte("short") }})
	if _, err := c.Process(t.Context(), message("1")); err == nil || !strings.Contains(err.Error(), "Fingerprint") {
		t.Errorf("got %v", err)
	}
	if _, err := c.Process(t.Context(), nil); err == nil {
		t.Error("a nil message was processed")
	}
}

func TestTheStoreIsCheckedUntilItPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.check = func(call int) error {
			if call < 3 {
				return yekbar.ErrSchema
			}
			return nil
		}
		c := consumer(t, f, add, yekbar.Config{})
		for i := range 4 {
			_, err := c.Process(t.Context(), message("1"))
			if i < 2 && (!errors.Is(err, yekbar.ErrSchema) || yekbar.CountsAsAttempt(err)) || i >= 2 && err != nil {
				t.Errorf("message %d: %v", i, err)
			}
		}
		if f.checks != 3 {
			t.Errorf("checked %d times", f.checks)
		}
	})
}

// Config.Timeout limits the handler. The checks of the store may take longer.
func TestChecksMayTakeLongerThanAHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := yekbar.NewConsumer("inventory", slowCheck{newFakeStore()}, add, yekbar.Config{Timeout: time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Process(t.Context(), message("1")); err != nil {
			t.Error(err)
		}
	})
}

type slowCheck struct{ *fakeStore }

func (slowCheck) Check(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
	return ctx.Err()
}

// Look reports a claim, and a message that is being handled. It changes nothing.
func TestLook(t *testing.T) {
	begun, end := make(chan struct{}), make(chan struct{})
	calls := 0
	c, err := yekbar.NewConsumer("inventory", memtest.New(), func(context.Context, *memstore.Tx, *yekbar.Message) error {
		calls++
		close(begun)
		<-end
		return nil
	}, yekbar.Config{ClaimWait: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	look := func(when string, want bool, wantErr error) {
		t.Helper()
		if claimed, err := c.Look(t.Context(), message("1")); claimed != want || !errors.Is(err, wantErr) {
			t.Errorf("%s: %v, %v", when, claimed, err)
		}
	}
	look("before", false, nil)
	done := make(chan error, 1)
	go func() {
		_, err := c.Process(context.Background(), message("1"))
		done <- err
	}()
	<-begun
	look("while it is handled", false, yekbar.ErrInFlight)
	close(end)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	look("after", true, nil)
	if calls != 1 {
		t.Errorf("%d calls of the handler", calls)
	}
}
