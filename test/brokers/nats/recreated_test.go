package nats

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
)

// TestARecreatedStreamIsAnother has a source hold message 1 of a stream that is deleted and
// created again, while another source gets message 1 of the new stream.
func TestARecreatedStreamIsAnother(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{})
	before, _ := s.sourceWithLosses(t)
	s.publishRaw(t)
	old := receiveOne(t, before)
	at, err := before.Positions(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.recreate(t)
	s.publishRaw(t)
	after, _ := s.sourceWithLosses(t)
	d := receiveOne(t, after)

	if d.Coordinates() == old.Coordinates() {
		t.Errorf("two messages have the coordinates %q", d.Coordinates())
	}
	former, ok := d.(interface{ FormerCoordinates() string })
	if want := s.subject + " 1"; !ok || former.FormerCoordinates() != want {
		t.Errorf("FormerCoordinates does not return %q, under which earlier releases stored it", want)
	}
	if err := old.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
		t.Errorf("Ack of a message of the deleted stream returned %v", err)
	}
	select {
	case <-old.Lost():
	default:
		t.Error("the delivery of the deleted stream is not lost")
	}
	if err := old.Extend(t.Context()); !errors.Is(err, broker.ErrLost) || !errors.Is(err, broker.ErrOutage) {
		t.Errorf("Extend returned %v, want a lost delivery that counts no attempt", err)
	}
	if held, _ := unacknowledged(t, s); held != 1 {
		t.Errorf("%d deliveries of the new stream are unacknowledged, want 1", held)
	}
	if err := d.Ack(t.Context()); err != nil {
		t.Error(err)
	}

	// A position of the old stream comes before all messages of the new one. Positions
	// that earlier releases saved don't say which stream they belong to.
	for range 2 {
		s.publishRaw(t)
		if err := receiveOne(t, after).Ack(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	at[s.subject] = "3"
	for want, from := range map[int]map[string]string{3: at, 1: {s.subject: "3"}} {
		n := 0
		for _, err := range after.Acknowledged(t.Context(), from, 100) {
			if err != nil {
				t.Fatal(err)
			}
			n++
		}
		if n != want {
			t.Errorf("%d messages were acknowledged since %v, want %d", n, from, want)
		}
	}
	for _, source := range []*natsbroker.Source{before, after} {
		if err := source.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if err := after.Rewind(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	again := s.source(t)
	defer func() { _ = again.Close(context.WithoutCancel(t.Context())) }()
	first, ok := receiveOne(t, again).(interface{ FormerCoordinates() string })
	if want := fmt.Sprintf("%s 1", s.subject); !ok || first.FormerCoordinates() != want {
		t.Errorf("after a rewind to a position of the old stream, the first message is not %q", want)
	}
}
