package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A deviceDelivery is like a delivery of MQTT: it has no place, and its raw bytes lack the topic.
// Its topic is the Subject of the published message, because membroker has a queue for each topic.
type deviceDelivery struct {
	broker.Delivery
	repeated bool // the broker has delivered it to an earlier process
}

func (d deviceDelivery) Message() (*yekbar.Message, error) {
	m := must.Get(d.Delivery.Message())
	if string(m.Payload) == "garbage" {
		return nil, errors.New("the message can't be decoded")
	}
	m.Topic = m.Subject
	m.Subject = ""
	return m, nil
}

func (d deviceDelivery) Raw() []byte         { return must.Get(d.Delivery.Message()).Payload }
func (d deviceDelivery) Coordinates() string { return "" }

func (d deviceDelivery) Attempt() (int, bool) {
	_, redelivered := d.Delivery.Attempt()
	return 0, redelivered || d.repeated
}

// A replica is a process with a subscription of its own.
type replica struct {
	store        yekbar.Store[*memstore.Tx]
	marksRepeats bool
	repeated     bool // all its deliveries are redeliveries
	repeats      int  // how often the broker delivers each message again
	id, payload  string
}

// receive runs the replica for a minute, with one equal message for each topic.
func (r replica) receive(t *testing.T, topics ...string) error {
	caps := membroker.Typical()
	caps.StableID = false
	caps.MarksRepeats = r.marksRepeats
	b := membroker.New(membroker.Config{Capabilities: caps})
	for _, name := range topics {
		publish(t, b, &yekbar.Message{ID: r.id, Subject: name, Payload: []byte(r.payload)})
	}
	b.Repeat(r.repeats)

	source := redatedSource{b.Source(topic), func(d broker.Delivery) broker.Delivery { return deviceDelivery{d, r.repeated} }}
	consumer, err := yekbar.NewConsumer("inventory", r.store, applyAll, yekbar.Config{Scope: yekbar.ScopeTopic})
	if err != nil {
		return err
	}
	_, stop := startWorker(t, source, consumer, worker.Config{NoMinutes: true})
	runFor(time.Minute)

	if c := b.Counts(topic); c.Waiting+c.Held > 0 {
		err = fmt.Errorf("the broker's counts are %+v", c)
	}
	return errors.Join(err, stop())
}

// holdsTopics returns an error unless the held messages have these topics, in any order.
func (l *lab) holdsTopics(want ...string) error {
	var got []string
	for _, h := range heldMessages(l.t, l.store) {
		got = append(got, h.Message.Topic)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("the held messages have the topics %q, want %q", got, want)
	}
	return nil
}

func (l *lab) discardAll() (err error) {
	for _, h := range heldMessages(l.t, l.store) {
		err = errors.Join(err, l.store.Discard(l.t.Context(), "inventory", h.MessageID, storage.AnyVersion, operator))
	}
	return err
}

func TestEqualMessagesWithoutAPlace(t *testing.T) {
	devices := strings.Split("0123456789", "")

	inLab(t, "ten topics make ten dead letters, however often they are redelivered", func(l *lab) error {
		r := replica{store: l.store, payload: "on", repeats: 3}
		return errors.Join(r.receive(l.t, devices...), l.holdsTopics(devices...))
	})
	inLab(t, "another topic after a restart", func(l *lab) error {
		r := replica{store: l.store, payload: "on"}
		return errors.Join(r.receive(l.t, "a"), r.receive(l.t, "b"), l.holdsTopics("a", "b"))
	})
	inLab(t, "one topic has the message twice", func(l *lab) error {
		r := replica{store: l.store, payload: "on", repeats: 3}
		return errors.Join(r.receive(l.t, "a", "a"), l.holdsTopics("a", "a"))
	})
	inLab(t, "the messages can't be decoded", func(l *lab) error {
		r := replica{store: l.store, payload: "garbage"}
		return errors.Join(r.receive(l.t, "a", "b"), l.holdsTopics("", ""))
	})
	inLab(t, "a second replica gets the same messages", func(l *lab) error {
		r := replica{store: l.store, payload: "on"}
		return errors.Join(r.receive(l.t, "a", "b", "a"), r.receive(l.t, "a", "b", "a"), l.holdsTopics("a", "a", "b"))
	})
	inLab(t, "a second replica gets a message that is discarded by then", func(l *lab) error {
		r := replica{store: l.store, payload: "on"}
		return errors.Join(r.receive(l.t, "a"), l.discardAll(), r.receive(l.t, "a"), l.holdsTopics())
	})
	inLab(t, "two processes share a queue", func(l *lab) error {
		r := replica{store: l.store, payload: "on", marksRepeats: true, repeats: 3}
		return errors.Join(r.receive(l.t, "a"), r.receive(l.t, "a"), l.holdsTopics("a", "a"))
	})
	inLab(t, "the answer to the write is lost", func(l *lab) error {
		r := replica{store: &unansweredHold{Store: l.store}, payload: "on", marksRepeats: true}
		return errors.Join(r.receive(l.t, "a"), l.holdsTopics("a"))
	})
	inLab(t, "another process stores an equal message just before", func(l *lab) error {
		r := replica{store: &overtakenHold{Store: l.store}, payload: "on", marksRepeats: true}
		return errors.Join(r.receive(l.t, "a"), l.holdsTopics("a", "a"))
	})
	inLab(t, "conflicts of two topics are kept, but not their copies", func(l *lab) error {
		first := replica{store: l.store, id: "7", payload: "on", marksRepeats: true}
		second := first
		second.payload = "off"
		return errors.Join(first.receive(l.t, "a", "b"), second.receive(l.t, "a", "b", "a"), l.holdsTopics("a", "b"))
	})
}

// unansweredHold loses the answer to its first Hold.
type unansweredHold struct {
	*memtest.Store
	happened atomic.Bool
}

func (s *unansweredHold) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	held, err := s.Store.Hold(ctx, h, version)
	if !s.happened.Swap(true) {
		return false, yekbar.ErrCommitUnknown
	}
	return held, err
}

// overtakenHold stores an equal message just before its first Hold, as another process may.
type overtakenHold struct {
	*memtest.Store
	happened atomic.Bool
}

func (s *overtakenHold) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	if !s.happened.Swap(true) {
		must.Get(s.Store.Hold(ctx, h, version))
	}
	return s.Store.Hold(ctx, h, version)
}

// Before schema version 12, a message without a place was stored under its bytes alone.
func TestDeadLettersUnderTheirBytesAlone(t *testing.T) {
	for _, c := range []struct {
		name                string
		topic               string
		repeated, discarded bool
		want                []string
	}{
		{"a redelivery", "a", true, false, []string{"a"}},
		{"the copy of another replica", "a", false, false, []string{"a"}},
		{"another topic", "b", false, false, []string{"a", "b"}},
		{"a redelivery of another topic", "b", true, false, []string{"a", "b"}},
		{"a redelivery after a discard", "a", true, true, nil},
		{"a new message after a discard", "b", false, true, []string{"b"}},
	} {
		inLab(t, c.name, func(l *lab) (err error) {
			raw := []byte("on")
			must.Get(l.store.Hold(l.t.Context(), &yekbar.HeldMessage{
				Consumer: "inventory", MessageID: messageids.Held(raw), State: yekbar.StateDead,
				Message: yekbar.Message{Topic: "a", Payload: raw}, Raw: raw, Reason: yekbar.ReasonIdentity,
			}, storage.AnyVersion))
			if c.discarded {
				err = l.discardAll()
			}

			r := replica{store: l.store, payload: "on", repeated: c.repeated}
			return errors.Join(err, r.receive(l.t, c.topic), l.holdsTopics(c.want...))
		})
	}
}
