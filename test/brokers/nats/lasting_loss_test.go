package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// add publishes n messages with new IDs.
func (s *subscription) add(t testing.TB, subject string, n int) {
	t.Helper()
	for range n {
		_, err := s.js.PublishMsg(t.Context(), nats.NewMsg(subject), jetstream.WithMsgID(servers.UniqueName("m")))
		must.Succeed(t, err)
	}
}

func (s *subscription) purgeBefore(t testing.TB, sequence uint64) {
	t.Helper()
	must.Succeed(t, must.Get(s.js.Stream(t.Context(), s.config.Stream)).Purge(t.Context(), jetstream.WithPurgeSequence(sequence)))
}

// afterTenMessages returns a lab whose worker has handled the sequences 1 to 10, and has ended.
func (s *subscription) afterTenMessages(t *testing.T) *brokersuite.LossLab {
	t.Helper()
	lab := brokersuite.NewLossLab(t, s.source)
	s.add(t, s.subject, 10)
	lab.Handle(10)
	return lab
}

// afterFiftyAreLost is afterTenMessages, followed by the loss of the sequences 11 to 60. limit is the
// stream's MaxMsgs, either 10 or -1. Without a limit, a purge removes them.
func (s *subscription) afterFiftyAreLost(t *testing.T, limit int64) *brokersuite.LossLab {
	t.Helper()
	lab := s.afterTenMessages(t)
	s.add(t, s.subject, 60)
	if limit < 0 {
		s.purgeBefore(t, 61)
	}
	return lab
}

// newFiltered returns a subscription whose stream also has another subject.
func newFiltered(t *testing.T) (s *subscription, other string) {
	t.Helper()
	own := servers.UniqueName("orders")
	s = newSubscriptionOn(t, jetstream.StreamConfig{Subjects: []string{own, own + ".other"}}, own)
	s.subject = own
	return s, own + ".other"
}

func TestALossOutlastsItsWorkers(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]int64{"a limit": 10, "a purge": -1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSubscriptionOn(t, jetstream.StreamConfig{MaxMsgs: limit})
			lab := s.afterFiftyAreLost(t, limit)

			lab.EndBeforeStoring()
			lab.Handle(10)
			lab.Want(s.config.Stream + ", at the offsets 11 to 60")
		})
	}
}

func TestALossIsFoundAfterTheServerHasMovedOn(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{MaxMsgs: 10})
	lab := s.afterTenMessages(t)
	s.add(t, s.subject, 60)
	killed := s.source(t)
	brokersuite.Receive(t, killed, 3)
	brokersuite.CloseSource(t, killed)

	lab.Handle(7)
	lab.Want("11 to 60")
}

func TestRecoverNamesRemovedSequences(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{})
	lab := s.afterTenMessages(t)
	recoverWithout := lab.Backup()
	s.add(t, s.subject, 60)
	lab.Handle(60)

	s.purgeBefore(t, 11)
	recoverWithout()
	s.purgeBefore(t, 41)
	recoverWithout("11 to 40")
	lab.Handle(30)
	lab.Want("11 to 40")
}

func TestHarmlessGapsRaiseNoAlarm(t *testing.T) {
	servers.Long(t)
	goOn := func(t *testing.T, s *subscription, lab *brokersuite.LossLab) {
		t.Helper()
		for range 2 {
			s.add(t, s.subject, 1)
			lab.Handle(1)
		}
		lab.Want()
	}
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		t.Run("read messages are removed, "+retention.String(), func(t *testing.T) {
			s := newSubscriptionOn(t, jetstream.StreamConfig{Retention: retention})
			lab := s.afterTenMessages(t)
			s.purgeBefore(t, 11)
			goOn(t, s, lab)
		})
	}
	t.Run("the stream is recreated", func(t *testing.T) {
		s := newSubscriptionOn(t, jetstream.StreamConfig{})
		lab := s.afterTenMessages(t)
		s.recreate(t)
		goOn(t, s, lab)
	})
	t.Run("other subjects are removed", func(t *testing.T) {
		s, other := newFiltered(t)
		lab := s.afterTenMessages(t)
		s.add(t, other, 20)
		s.purgeBefore(t, 25)
		goOn(t, s, lab)
	})
	t.Run("unread messages are replaced", func(t *testing.T) {
		s := newSubscriptionOn(t, jetstream.StreamConfig{MaxMsgsPerSubject: 1})
		s.add(t, s.subject, 20)
		goOn(t, s, brokersuite.NewLossLab(t, s.source))
	})
	t.Run("the consumer is younger than a purge", func(t *testing.T) {
		s := newSubscriptionOn(t, jetstream.StreamConfig{})
		config := must.Get(s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)).CachedInfo().Config
		must.Succeed(t, s.js.DeleteConsumer(t.Context(), s.config.Stream, s.config.Durable))
		s.add(t, s.subject, 20)
		s.purgeBefore(t, 21)
		must.Get(s.js.CreateConsumer(t.Context(), s.config.Stream, config))
		goOn(t, s, brokersuite.NewLossLab(t, s.source))
	})
}

// TestAStreamKeepsSomeValuesOfEachSubject removes unread messages while no worker runs.
func TestAStreamKeepsSomeValuesOfEachSubject(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		stream jetstream.StreamConfig
		purge  bool
		left   int64
		losses []string
	}{
		"five values":               {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 5}, left: 5},
		"other limits are far away": {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 5, MaxMsgs: 100, MaxBytes: 1 << 20, MaxAge: time.Hour}, left: 5},
		"a purge":                   {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 5}, purge: true, left: 5, losses: []string{"4 to 78"}},
		"the stream is full":        {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 5, MaxMsgs: 4}, left: 4, losses: []string{"4 to 69"}},
		"a work queue":              {stream: jetstream.StreamConfig{MaxMsgsPerSubject: 5, Retention: jetstream.WorkQueuePolicy}, left: 5, losses: []string{"4 to 68"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSubscriptionOn(t, test.stream)
			lab := brokersuite.NewLossLab(t, s.source)
			s.add(t, s.subject, 3)
			lab.Handle(3)

			s.add(t, s.subject, 70)
			if test.purge {
				s.add(t, s.subject, 5)
				s.purgeBefore(t, 79)
				s.add(t, s.subject, 5)
			}
			lab.Handle(test.left)
			lab.Want(test.losses...)
		})
	}
}

func TestABacklogEndsInTraffic(t *testing.T) {
	t.Parallel()
	s, other := newFiltered(t)
	source := s.source(t)
	defer brokersuite.CloseSource(t, source)
	brokersuite.CheckBacklog(t, source, func() {
		s.add(t, other, 1)
		s.add(t, s.subject, 1)
	})
}
