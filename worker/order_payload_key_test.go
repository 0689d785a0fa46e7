package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// described returns a message whose type and key are only in its payload.
func described(id, kind, key string) *yekbar.Message {
	return &yekbar.Message{ID: id, Payload: fmt.Appendf(nil, `{"type": %q, "key": %q}`, kind, key)}
}

func fromPayload() yekbar.Config {
	return yekbar.Config{Type: yekbar.FromJSON("type"), OrderingKey: yekbar.FromJSON("key"), Logger: logTo(new(strings.Builder))}
}

// actsByType applies messages. Those of the type "late" fail in the first five minutes, and those of
// the type "bad" for good.
func actsByType() handler {
	began := time.Now()
	return func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		switch {
		case m.Type == "late" && time.Since(began) < 5*time.Minute:
			return yekbar.RetryAfter(errors.New("too early"), 5*time.Minute)
		case m.Type == "bad", m.Type == "":
			return yekbar.Permanent(errors.New("a bad type"))
		}
		return applyInOrder(ctx, tx, m)
	}
}

var holdsKeys = worker.Config{Order: worker.ByKey, SingleProcess: true, DeadKeys: worker.HoldKey}

func (l *lab) wantKeyLog(key, want string) error {
	if got := l.keyLog(key); got != want {
		return fmt.Errorf("key %q has %q, want %q; held: %v", key, got, want, heldMessages(l.t, l.store))
	}
	return nil
}

func (l *lab) replayWith(id string, payload []byte) {
	must.Succeed(l.t, l.store.Replay(l.t.Context(), "inventory", id, storage.AnyVersion, payload, yekbar.Actor{Name: "test", Reason: "corrected"}))
}

func warnsOf(all []yekbar.Warning, text string) bool {
	return slices.ContainsFunc(all, func(w yekbar.Warning) bool { return strings.Contains(w.Text, text) })
}

// A keylessProcessor hides Config.OrderingKey from its worker.
type keylessProcessor struct{ worker.Processor }

func (keylessProcessor) DescribeHeld(h *yekbar.HeldMessage) *yekbar.Message { return &h.Message }

func (keylessProcessor) Config() yekbar.Config                      { return yekbar.Config{} }
func (keylessProcessor) Describe(m *yekbar.Message) *yekbar.Message { return m }

func TestAKeyFromThePayload(t *testing.T) {
	// The twin's wrapper hides the key from the worker.
	start := func(t *testing.T, twin bool, wc worker.Config, ms ...*yekbar.Message) (*lab, *process) {
		l := newLab(t, nil)
		l.hideKey = twin
		publish(t, l.broker, ms...)
		p := l.start(actsByType(), fromPayload(), wc)
		runFor(time.Minute)
		return l, p
	}
	prove(t, []guarantee{{"later messages wait behind a parked one, also after a kill", func(t *testing.T, twin bool) error {
		wc := worker.Config{SingleProcess: true, Batch: 10}
		l, p := start(t, twin, wc, described("1", "late", "a"), described("2", "good", "a"), described("3", "good", "b"))
		p.kill()
		publish(t, l.broker, described("4", "good", "a"))
		p = l.start(actsByType(), fromPayload(), wc)
		other := l.wantKeyLog("b", "3")
		runFor(20 * time.Minute)
		if got := p.w.Warnings(); !twin && len(got) > 0 {
			t.Errorf("false alarms: %q", got)
		}
		return errors.Join(other, l.wantKeyLog("a", "1 2 4"))
	}}, {"a corrected message has its new type, and keeps its place", func(t *testing.T, twin bool) error {
		l, _ := start(t, twin, holdsKeys, described("1", "bad", "a"), described("2", "good", "a"))
		l.replayWith("1", described("", "good", "a").Payload)
		runFor(time.Minute)
		return l.wantKeyLog("a", "1 2")
	}}, {"a corrected key frees the old one, and waits in the new one", func(t *testing.T, twin bool) error {
		l, p := start(t, twin, holdsKeys, described("1", "late", "b"))
		for _, m := range []*yekbar.Message{described("2", "bad", "a"), described("3", "good", "a"), {ID: "4", Payload: []byte("unreadable")}, described("5", "good", "b")} {
			publish(t, l.broker, m)
			runFor(time.Second) // messages of different keys get their positions in any order
		}
		l.replayWith("2", described("", "good", "b").Payload)
		l.replayWith("4", described("", "good", "b").Payload)
		runFor(time.Minute)
		freed := l.wantKeyLog("a", "3")
		runFor(10 * time.Minute)
		if warnsOf(p.w.Warnings(), "another ordering key") {
			t.Error("a correction is warned of")
		}
		return errors.Join(freed, l.wantKeyLog("b", "1 2 4 5"))
	}}})
}

func TestAWrappedConsumerKeepsTheOrderOfItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var applied []string
		c := must.Get(yekbar.NewConsumer("inventory", memtest.New(), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
			if m.ID == "1" {
				sleep(time.Second) // without the key, the second message would overtake this one
			}
			applied = append(applied, m.ID)
			return nil
		}, fromPayload()))

		source := newBroker(t, described("1", "good", "a"), described("2", "good", "a")).Source(topic)
		_, stop := startWorker(t, source, struct{ worker.Processor }{c}, worker.Config{SingleProcess: true, Concurrency: 2})
		runFor(time.Minute)
		must.Succeed(t, stop())
		if !slices.Equal(applied, []string{"1", "2"}) {
			t.Errorf("applied %q, want 1 and then 2", applied)
		}
	})
}

func TestAParkedMessageKeepsAnIDFromTheTransportsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLab(t, nil), fromPayload()
		c.ID = func(m *yekbar.Message) (source, id string, err error) { return "", m.Type + m.OrderingKey, nil }
		for _, id := range []string{"1", "2"} {
			m := described(id, "late", "a")
			m.OrderingKey = "row-" + id
			publish(t, l.broker, m, m)
		}
		l.start(actsByType(), c, holdsKeys)
		runFor(10 * time.Minute)
		if err := l.wantKeyLog("a", "1 2"); err != nil {
			t.Error(err)
		}
	})
}

func TestAReleaseWithAnotherKeyIsWarnedOfIfMessagesAreParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h := newLab(t, nil), actsByType()
		publish(t, l.broker, described("1", "late", "a"))
		before := l.start(h, yekbar.Config{Type: yekbar.FromJSON("type")}, holdsKeys)
		runFor(time.Minute)
		must.Succeed(t, before.stop())
		p := l.start(h, fromPayload(), holdsKeys)
		runFor(10 * time.Minute)
		if err := l.wantKeyLog("a", "1"); err != nil || !warnsOf(p.w.Warnings(), "another ordering key") {
			t.Errorf("%v; warnings: %q", err, p.w.Warnings())
		}
	})
}

func TestAKeyThatTheBrokerDoesNotKnowNeedsOneProcess(t *testing.T) {
	partitions := func(c *broker.Capabilities) { c.KeyAffinity, c.Order = true, broker.PerKey }
	for name, c := range map[string]struct {
		caps    func(*broker.Capabilities)
		config  worker.Config
		refused bool
	}{
		"a shared queue":      {nil, worker.Config{}, true},
		"partitions":          {partitions, worker.Config{}, true},
		"partitions, by key":  {partitions, worker.Config{Order: worker.ByKey}, true},
		"one process":         {partitions, worker.Config{SingleProcess: true}, false},
		"one active consumer": {func(c *broker.Capabilities) { c.KeyAffinity, c.Order = true, broker.Total }, worker.Config{}, false},
		"no order":            {nil, worker.Config{Order: worker.Unordered}, false},
	} {
		if _, err := newLab(t, c.caps).open(applyAll, fromPayload(), c.config); (err != nil) != c.refused {
			t.Errorf("%s: got %v, want a refusal: %v", name, err, c.refused)
		}
	}
}

func TestIgnoreFreesAKeyThatATombstoneHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLab(t, nil), yekbar.Config{ID: yekbar.FromJSON("0").ID}
		send := func(id string) {
			publish(t, l.broker, &yekbar.Message{OrderingKey: "a"}, &yekbar.Message{ID: id, OrderingKey: "a", Payload: []byte("[" + id + "]")})
			runFor(time.Minute)
		}
		before := l.start(applyInOrder, c, holdsKeys)
		send("1")
		must.Succeed(t, before.stop())
		dead := heldMessages(t, l.store)[0]
		if l.keyLog("a") != "" || !strings.Contains(dead.Errors[0], "Config.Ignore") {
			t.Fatalf("without Ignore, the tombstone must hold its key and name the cure: %q", dead.Errors)
		}

		c.Ignore = func(m *yekbar.Message) bool { return len(m.Payload) == 0 }
		p := l.start(applyInOrder, c, holdsKeys)
		send("2")
		l.replayWith(dead.MessageID, nil)
		send("3")
		publish(t, l.broker, &yekbar.Message{})
		runFor(10 * time.Minute)
		err := errors.Join(l.wantKeyLog("a", "1 2 3"), p.w.Health(), p.stop(), l.runBriefly(c, holdsKeys)) // no restore is suspected
		if s := p.w.Stats(); err != nil || s.Ignored != 4 || len(heldMessages(t, l.store)) > 0 {
			t.Errorf("%v; got %+v, want 4 ignored and none held", err, s)
		}
	})
}

func TestARedeliveryIsWarnedOfOnlyIfItWasOvertaken(t *testing.T) {
	for key, want := range map[string]bool{"a": true, "b": false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, nil)
			publish(t, l.broker, described("1", "good", "a"))
			killed := l.broker.Source(topic)
			must.Get(killed.Receive(t.Context(), 1))
			runFor(time.Second)
			publish(t, l.broker, described("2", "good", key))
			p := l.start(applyAll, fromPayload(), holdsKeys)
			runFor(5 * time.Minute)
			must.Succeed(t, killed.Close(t.Context()), l.appliedOnce("1", "2"))
			if got := p.w.Warnings(); warnsOf(got, "wrong order") != want {
				t.Errorf("after a message of the key %q: got %q", key, got)
			}
		})
	}
}

func TestASenderCannotSetTheInnerHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, m := newLab(t, nil), &yekbar.Message{ID: "1", Type: "late", OrderingKey: "a"}
		m.Header.Add("yekbar-sent-type", "bad")
		m.Header.Add("yekbar-sent-key", "b")
		publish(t, l.broker, m)
		l.start(actsByType(), yekbar.Config{}, holdsKeys)
		runFor(10 * time.Minute)
		must.Succeed(t, l.wantKeyLog("a", "1"))
	})
}
