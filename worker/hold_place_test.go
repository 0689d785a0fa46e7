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
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/worker"
)

// Messages without a usable ID are held under their place in the broker.
// TestRecreatedTopics deletes a topic and creates it again, so that new messages
// get the places of old ones. All of them must be kept.
func TestRecreatedTopics(t *testing.T) {
	source := func(l *lab, twin bool) broker.Source {
		if twin {
			return sameBytesSource{l.broker.Source(topic)}
		}
		return l.broker.Source(topic)
	}
	held := func(l *lab, want string) error {
		if got := l.heldPayloads(); got != want {
			return fmt.Errorf("the held payloads are %q, want %q", got, want)
		}
		return nil
	}
	prove(t, []guarantee{
		{"each message without an ID is kept", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			first := l.consumeAll(source(l, twin), withoutID("a"), withoutID("b"))
			l.broker.Recreate(topic)
			l.broker.Repeat(2)
			return errors.Join(first, l.consumeAll(source(l, twin), withoutID("c"), withoutID("b")), held(l, "a b c"))
		}},
		{"each message whose ID belongs to another one is kept", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			version := func(payload string) *yekbar.Message { return &yekbar.Message{ID: "m-1", Payload: []byte(payload)} }
			first := errors.Join(l.consumeAll(source(l, twin), version("1")), l.consumeAll(source(l, twin), version("2")))
			l.broker.Recreate(topic)
			return errors.Join(first, l.consumeAll(source(l, twin), version("1"), version("3")), held(l, "2 3"), l.appliedOnce("m-1"))
		}},
		{"messages with equal bytes are kept if the broker tells the two topics apart", func(t *testing.T, twin bool) error {
			l := newLab(t, nil)
			generation := 1
			first := l.consumeAll(generationSource{l.broker.Source(topic), &generation}, withoutID("a"))
			l.broker.Recreate(topic)
			if !twin {
				generation++
			}
			return errors.Join(first, l.consumeAll(generationSource{l.broker.Source(topic), &generation}, withoutID("a")), held(l, "a a"))
		}},
	})
}

// Earlier releases held such messages under their place alone, without their
// bytes. TestHeldUnderFormerIDs delivers a message whose place such an old held
// message has.
func TestHeldUnderFormerIDs(t *testing.T) {
	for _, c := range []struct {
		name      string
		payload   string // of the old held message
		discarded bool
		want      string
	}{
		{"the same message is not held twice", "a", false, "a"},
		{"another message is held as well", "b", false, "a b"},
		{"a discarded message can't be compared, so the new one is held", "a", true, "a"},
	} {
		for _, renamed := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, coordinates changed: %v", c.name, renamed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := newLab(t, nil)
					l.holdUnderFormerID(withoutID(c.payload))
					if c.discarded {
						if err := l.store.Discard(t.Context(), "inventory", heldMessages(t, l.store)[0].MessageID, storage.AnyVersion, operator); err != nil {
							t.Fatal(err)
						}
					}
					source, generation := l.broker.Source(topic), 1
					if renamed {
						source = generationSource{source, &generation}
					}
					if err := l.consumeAll(source, withoutID("a")); err != nil {
						t.Error(err)
					}
					if got := l.heldPayloads(); got != c.want {
						t.Errorf("the held payloads are %q, want %q", got, c.want)
					}
				})
			})
		}
	}
}

// holdUnderFormerID publishes a message, holds it as earlier releases did, and
// recreates the topic.
func (l *lab) holdUnderFormerID(m *yekbar.Message) {
	publish(l.t, l.broker, m)
	source := l.broker.Source(topic)
	ds, err := source.Receive(l.t.Context(), 1)
	if err != nil {
		l.t.Fatal(err)
	}
	if _, err := l.store.Hold(l.t.Context(), &yekbar.HeldMessage{
		Consumer: "inventory", MessageID: messageids.Held([]byte(ds[0].Coordinates())), State: yekbar.StateDead,
		Message: *m, Raw: ds[0].Raw(), Reason: yekbar.ReasonIdentity,
	}, storage.AnyVersion); err != nil {
		l.t.Fatal(err)
	}
	l.broker.Recreate(topic)
	if err := source.Close(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

// consumeAll publishes messages and runs a worker for a minute. It returns an
// error if a message isn't acknowledged by then.
func (l *lab) consumeAll(source broker.Source, ms ...*yekbar.Message) error {
	publish(l.t, l.broker, ms...)
	consumer, err := yekbar.NewConsumer("inventory", l.store, applyAll, yekbar.Config{})
	if err != nil {
		return err
	}
	_, stop := startWorker(l.t, source, consumer, worker.Config{})
	runFor(time.Minute)
	if c := l.broker.Counts(topic); c.Waiting+c.Held > 0 {
		err = fmt.Errorf("the broker's counts are %+v", c)
	}
	return errors.Join(err, stop())
}

// heldPayloads returns the payloads of the held messages, in alphabetical order.
func (l *lab) heldPayloads() string {
	var all []string
	for _, h := range heldMessages(l.t, l.store) {
		all = append(all, string(h.Message.Payload))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// A generationSource adds the topic's generation to the coordinates, so that those
// of a recreated topic differ. Earlier releases of its adapter didn't.
type generationSource struct {
	broker.Source
	generation *int
}

func (generationSource) Unwrap() any { return nil }

func (s generationSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = generationDelivery{d, *s.generation}
	}
	return ds, err
}

type generationDelivery struct {
	broker.Delivery
	generation int
}

func (d generationDelivery) Coordinates() string {
	return fmt.Sprintf("%s of %d", d.Delivery.Coordinates(), d.generation)
}

func (d generationDelivery) FormerCoordinates() string { return d.Delivery.Coordinates() }

// A sameBytesSource returns the same raw bytes for every message.
type sameBytesSource struct{ broker.Source }

func (sameBytesSource) Unwrap() any { return nil }

func (s sameBytesSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		ds[i] = sameBytesDelivery{d}
	}
	return ds, err
}

type sameBytesDelivery struct{ broker.Delivery }

func (sameBytesDelivery) Raw() []byte { return []byte("?") }

// A lonePrimary has lost its synchronous standby: a COMMIT is visible, but not confirmed.
type lonePrimary struct {
	*memtest.Store
	awaitErr error
}

func (s lonePrimary) AwaitStandby(context.Context, []yekbar.Claim) error { return s.awaitErr }

func (s lonePrimary) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	_, err := s.Store.Hold(ctx, h, version)
	return false, errors.Join(err, yekbar.ErrCommitUnknown)
}

func TestADeadLetterThatTheStandbyLacks(t *testing.T) {
	prove(t, []guarantee{{"it is not acknowledged", func(t *testing.T, twin bool) error {
		l := newLab(t, nil)
		publish(t, l.broker, &yekbar.Message{Topic: topic, Payload: []byte("without an ID")})
		s := lonePrimary{l.store, yekbar.ErrUnavailable}
		if twin {
			s.awaitErr = nil
		}
		consumer, err := yekbar.NewConsumer("inventory", s, applyAll, yekbar.Config{})
		if err != nil {
			return err
		}
		_, stop := startWorker(t, l.broker.Source(topic), consumer, worker.Config{})
		runFor(time.Minute)
		if err := stop(); err != nil || l.broker.Counts(topic).Acked == 0 {
			return err
		}
		return errors.New("the message was acknowledged")
	}}})
}
