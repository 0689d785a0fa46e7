package brokersuite

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// This file has helpers for the tests that an adapter has of its own. They fail the test
// at an error.

// callLimit ends a call that hangs.
const callLimit = time.Minute

// CloseSource closes a source. It works in a clean-up too, when the test's context has ended.
func CloseSource(t testing.TB, s broker.Source) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	if err := s.Close(ctx); err != nil {
		t.Error(testrun.Late(fmt.Errorf("closing a source: %w", err)))
	}
}

// Receive waits for n deliveries.
func Receive(t testing.TB, s broker.Source, n int) []broker.Delivery {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), callLimit)
	defer cancel()
	var ds []broker.Delivery
	for len(ds) < n {
		got, err := s.Receive(ctx, n-len(ds))
		if err != nil {
			t.Fatalf("waiting for delivery %d of %d: %v", len(ds)+1, n, err)
		}
		ds = append(ds, got...)
	}
	return ds
}

// Message returns the message of a delivery.
func Message(t testing.TB, d broker.Delivery) *yekbar.Message {
	t.Helper()
	m, err := d.Message()
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// ID returns the ID of a delivery's message.
func ID(t testing.TB, d broker.Delivery) string {
	t.Helper()
	return Message(t, d).ID
}

// Ack acknowledges deliveries, one after the other.
func Ack(t testing.TB, ds ...broker.Delivery) {
	t.Helper()
	for _, d := range ds {
		if err := d.Ack(t.Context()); err != nil {
			t.Fatalf("Ack of %s: %v", d.Coordinates(), err)
		}
	}
}

// A Log keeps the lines of a log that is written while a test reads it.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

// Logger returns a logger that writes to l.
func (l *Log) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Has reports whether the log has the words.
func (l *Log) Has(words string) bool { return l.Count(words) > 0 }

// Count returns how often the log has the words.
func (l *Log) Count(words string) int { return strings.Count(l.String(), words) }

// CheckWatermark checks that Acknowledged leaves out the messages from before a watermark, and no
// others. newest is the last acknowledged delivery.
func CheckWatermark(t testing.TB, p broker.Positioner, newest broker.Delivery) {
	t.Helper()
	at := newest.(broker.Stamped).ReceivedAt()
	stamped := !at.IsZero()
	if !stamped {
		at = time.Now()
	}
	for later, want := range map[time.Duration]bool{0: true, time.Nanosecond: !stamped} {
		found := false
		for m, err := range p.Acknowledged(broker.WithWatermark(t.Context(), at.Add(later)), nil, 100) {
			if err != nil {
				t.Fatal(err)
			}
			found = found || m.ID == ID(t, newest)
		}
		if found != want {
			t.Errorf("with a watermark %v after the message, Acknowledged yields it: %v, want %v", later, found, want)
		}
	}
}
