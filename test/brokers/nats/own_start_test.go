package nats

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// replaceConsumer deletes the durable consumer, and creates it with the start of c.
func (s *subscription) replaceConsumer(t testing.TB, c jetstream.ConsumerConfig) {
	t.Helper()
	must.Succeed(t, s.js.DeleteConsumer(t.Context(), s.config.Stream, s.config.Durable))
	c.Durable = s.config.Durable
	must.Get(s.js.CreateConsumer(t.Context(), s.config.Stream, c))
}

// runBriefly runs a worker until it has started or was refused.
func (s *subscription) runBriefly(t testing.TB, store *memtest.Store) error {
	t.Helper()
	var log brokersuite.Log
	w := must.Get(worker.New(s.source(t), countingConsumer(t, store), worker.Config{Logger: log.Logger()}))
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()

	var watcher sync.WaitGroup
	defer watcher.Wait()
	watcher.Go(func() {
		for ctx.Err() == nil && log.Count("consuming") == 0 {
			<-time.After(10 * time.Millisecond)
		}
		cancel()
	})

	defer cancel()
	return w.Run(ctx)
}

func (s *subscription) wantStart(t testing.TB, store *memtest.Store) {
	t.Helper()
	must.Succeed(t, s.runBriefly(t, store))
}

func (s *subscription) wantBehind(t testing.TB, store *memtest.Store) {
	t.Helper()
	if err := s.runBriefly(t, store); !errors.Is(err, yekbar.ErrBehindBroker) {
		t.Fatalf("the worker's start returned %v, want ErrBehindBroker", err)
	}
}

func (s *subscription) wantTakeoverKept(t testing.TB, store *memtest.Store) {
	t.Helper()
	if err := s.runBriefly(t, store); err == nil || !strings.Contains(err.Error(), "begins before this consumer took it over") {
		t.Fatalf("the worker's start returned %v, want a refusal of the earlier messages", err)
	}
}

// afterOldMessages returns a subscription with ten messages, whose consumer is younger than these.
func afterOldMessages(t *testing.T, policy jetstream.DeliverPolicy) *subscription {
	t.Helper()
	s := newSubscriptionOn(t, jetstream.StreamConfig{})
	s.add(t, s.subject, 10)

	c := jetstream.ConsumerConfig{DeliverPolicy: policy}
	switch policy {
	case jetstream.DeliverByStartSequencePolicy:
		c.OptStartSeq = 8
	case jetstream.DeliverByStartTimePolicy:
		stream := must.Get(s.js.Stream(t.Context(), s.config.Stream))
		c.OptStartTime = &must.Get(stream.GetMsg(t.Context(), 8)).Time
	case jetstream.DeliverLastPerSubjectPolicy:
		c.FilterSubject = s.subject
	default:
	}
	s.replaceConsumer(t, c)
	return s
}

func TestAConsumerMayBeginInTheMiddle(t *testing.T) {
	t.Parallel()
	for _, policy := range []jetstream.DeliverPolicy{
		jetstream.DeliverNewPolicy, jetstream.DeliverByStartSequencePolicy, jetstream.DeliverByStartTimePolicy,
		jetstream.DeliverLastPolicy, jetstream.DeliverLastPerSubjectPolicy,
	} {
		t.Run(policy.String(), func(t *testing.T) {
			t.Parallel()
			s, store := afterOldMessages(t, policy), memtest.New()
			s.wantStart(t, store)
			s.consumeAll(t, countingConsumer(t, store), worker.Config{})
			backup := store.Backup()
			s.add(t, s.subject, 3)
			s.consumeAll(t, countingConsumer(t, store), worker.Config{})

			s.wantBehind(t, backup)
			s.wantBehind(t, memtest.New())

			s.replaceConsumer(t, jetstream.ConsumerConfig{})
			s.wantTakeoverKept(t, store)
		})
	}
}

// A reset and a rewind both leave a consumer without deliveries, in the middle of the stream.
func TestNoDeliveriesDontProveANewConsumer(t *testing.T) {
	t.Parallel()
	reset := func(t *testing.T, s *subscription) {
		subject := "$JS.API.CONSUMER.RESET." + s.config.Stream + "." + s.config.Durable
		must.Get(s.js.Conn().RequestWithContext(t.Context(), subject, nil))
	}
	rewind := func(t *testing.T, s *subscription) {
		source := s.source(t)
		brokersuite.CloseSource(t, source)
		must.Succeed(t, source.Rewind(t.Context(), s.positions(t)))
	}

	for name, forget := range map[string]func(*testing.T, *subscription){"reset": reset, "rewind": rewind} {
		for _, policy := range []jetstream.DeliverPolicy{jetstream.DeliverAllPolicy, jetstream.DeliverNewPolicy, jetstream.DeliverByStartSequencePolicy} {
			t.Run(name+", "+policy.String(), func(t *testing.T) {
				t.Parallel()
				s := afterOldMessages(t, policy)
				s.add(t, s.subject, 3)
				s.consumeAll(t, countingConsumer(t, memtest.New()), worker.Config{})

				forget(t, s)
				if n := must.Get(s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)).CachedInfo().Delivered.Consumer; n != 0 {
					t.Fatalf("the consumer still counts %d deliveries", n)
				}
				s.wantBehind(t, memtest.New())
			})
		}
	}
}

func TestALaterStartDoesNotHideSkippedMessages(t *testing.T) {
	t.Parallel()
	s, store := afterOldMessages(t, jetstream.DeliverAllPolicy), memtest.New()
	s.consumeAll(t, countingConsumer(t, store), worker.Config{})
	s.add(t, s.subject, 3)
	s.replaceConsumer(t, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy})
	s.wantBehind(t, store)
}

// The worker is killed before it saves a position, so the next one looks at the skipped values.
func TestSkippedValuesOfASubjectAreNoGap(t *testing.T) {
	t.Parallel()
	prefix := servers.UniqueName("prices")
	s := newSubscriptionOn(t, jetstream.StreamConfig{Subjects: []string{prefix + ".*"}})
	s.add(t, prefix+".tea", 3)
	s.add(t, prefix+".rice", 3)
	s.replaceConsumer(t, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: prefix + ".*"})
	atStart := s.positions(t)

	source := s.source(t)
	defer brokersuite.CloseSource(t, source)
	ds := brokersuite.Receive(t, source, 2)
	brokersuite.Ack(t, ds...)
	for m, err := range source.Acknowledged(t.Context(), atStart, 10) {
		must.Succeed(t, err)
		if m.ID != brokersuite.ID(t, ds[0]) && m.ID != brokersuite.ID(t, ds[1]) {
			t.Errorf("%s counts as acknowledged, although the consumer has skipped it", m.ID)
		}
	}
}

// A cluster notes a consumer's creation time before it chooses the start. The oldest server has no
// floor of acknowledgements until the first one.
func TestAConsumerBeginsInTrafficOnOtherServers(t *testing.T) {
	servers.Long(t)
	for name, start := range map[string]func(*testing.T) (url string, replicas int){
		"a cluster": func(t *testing.T) (string, int) { return servers.StartNATSCluster(t, 3)[0].URL(), 3 },
		"the oldest server": func(t *testing.T) (string, int) {
			return servers.StartNATS(t, servers.Options{Version: servers.Oldest}).URL(), 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			url, replicas := start(t)
			s := newSubscriptionAt(t, url, jetstream.StreamConfig{Replicas: replicas})
			s.add(t, s.subject, 10)
			traffic, stop := context.WithCancel(t.Context())
			var publisher sync.WaitGroup
			publisher.Go(func() {
				for traffic.Err() == nil {
					s.add(t, s.subject, 1)
				}
			})
			s.replaceConsumer(t, jetstream.ConsumerConfig{DeliverPolicy: jetstream.DeliverNewPolicy})
			stop()
			publisher.Wait()

			// The first worker stores where the consumer begins. The next process gets a message,
			// and is killed before its acknowledgement.
			store := memtest.New()
			s.wantStart(t, store)
			s.add(t, s.subject, 1)
			killed := s.source(t)
			brokersuite.Receive(t, killed, 1)
			brokersuite.CloseSource(t, killed)

			s.consumeAll(t, countingConsumer(t, store), worker.Config{})
			s.wantBehind(t, memtest.New())
		})
	}
}
