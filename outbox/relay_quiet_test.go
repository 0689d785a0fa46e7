package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/outbox"
)

// quietLists is how often a relay may list rows in 10 s. Half of that is for quick reads.
const quietLists = 200

// staysQuiet checks that a relay with nothing to do lists rows rarely.
func (w *watched) staysQuiet(t *testing.T) {
	t.Helper()
	pass(10 * time.Second)
	if lists := w.lists.Load(); lists > quietLists {
		t.Errorf("in 10 s rows were listed %d times", lists)
	}
}

// A key with many rows is held. The relay lists them once, and not again and
// again.
func TestLongHeldKeyIsNoHotLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p := &recorder{answer: func(*yekbar.Message) error { return errors.New("refused") }}
		l.add(slices.Repeat([]string{"k"}, 500)...)
		w := &watched{Store: l.store}
		defer l.relayOver(w, p, outbox.RelayConfig{Backoff: yekbar.Backoff{Min: time.Hour, Max: time.Hour}})()
		w.staysQuiet(t)
	})
}

// There was no room for the rest of a sequence. When the relay reads it, its topic
// is unavailable. The relay waits until the topic is available again.
func TestRestOfASequenceIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		p := &scripted{publish: func(_ context.Context, _ int, ms []*yekbar.Message) error {
			if ms[0].Topic == "bad" {
				return fmt.Errorf("%w: no leader", broker.ErrOutage)
			}
			pass(time.Second)
			return nil
		}}
		l.addTo("good", "k", "k")
		l.addTo("bad", "k", "other")
		w := &watched{Store: l.store}
		defer l.relayOver(w, p, outbox.RelayConfig{Batch: 1, InFlight: 4})() // it has room for one message of a key
		pass(900 * time.Millisecond)
		l.addTo("bad", "another") // to try with
		w.staysQuiet(t)
	})
}

// A relay's lanes expire while it publishes, and it leases them again. It must
// still give a new relay its share.
func TestShareOfAnExpiredLane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		slow := &scripted{publish: func(_ context.Context, call int, _ []*yekbar.Message) error {
			if call == 1 {
				pass(5 * time.Second)
			}
			return nil
		}}
		w := &watched{Store: l.store}
		config := outbox.RelayConfig{Lease: 2 * time.Second, PollMax: 10 * time.Millisecond}
		l.addDifferent(100)
		defer l.relayOver(w, slow, config)()
		pass(500 * time.Millisecond)
		hung := make(chan struct{})
		w.delayLease.Store(&hung)
		pass(1350 * time.Millisecond) // the relay drops its lanes, but in the database their lease is still valid
		w.delayLease.Store(nil)
		close(hung)
		pass(10 * time.Second)
		defer l.relay(&recorder{}, config)()
		pass(10 * time.Second)
		l.addDifferent(300)
		l.drain(time.Minute)
	})
}
