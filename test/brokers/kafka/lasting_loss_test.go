package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// afterTenMessages returns a lab whose worker has handled the offsets 0 to 9, and has ended.
func afterTenMessages(t *testing.T) (*subscription, *brokersuite.LossLab) {
	t.Helper()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	lab := brokersuite.NewLossLab(t, s.source)
	s.publish(t, s.numbered(0, 10, 3)...)
	lab.Handle(10)
	return s, lab
}

func TestALossOutlastsItsWorkers(t *testing.T) {
	t.Parallel()
	s, lab := afterTenMessages(t)
	s.publish(t, s.numbered(10, 55, 3)...)
	deleteRecordsBefore(t, s, 60)

	lab.EndBeforeStoring()
	lab.Handle(5)
	lab.Want(s.topic + "/0, at the offsets 10 to 59")
}

// An open transaction keeps the worker from fetching the messages.
func TestALossIsFoundWithoutALaterMessage(t *testing.T) {
	servers.Long(t)
	s, lab := afterTenMessages(t)
	lab.Start()
	s.publish(t, s.numbered(10, 1, 1)...)
	lab.AwaitAcked(1)

	s.beginTransaction(t, "open")
	s.publish(t, s.numbered(12, 8, 3)...)
	deleteRecordsBefore(t, s, 20)
	lab.Want("11 to 19")
}

func TestRecoverNamesRemovedOffsets(t *testing.T) {
	servers.Long(t)
	s, lab := afterTenMessages(t)
	recoverWithout := lab.Backup()
	s.publish(t, s.numbered(10, 60, 3)...)
	lab.Handle(60)

	deleteRecordsBefore(t, s, 10)
	recoverWithout()
	deleteRecordsBefore(t, s, 40)
	recoverWithout("10 to 39")
	lab.Handle(30)
	lab.Want("10 to 39")
}

func TestHarmlessGapsRaiseNoAlarm(t *testing.T) {
	servers.Long(t)
	for name, change := range map[string]func(*testing.T, *subscription, *brokersuite.LossLab){
		"read messages are removed": func(t *testing.T, s *subscription, _ *brokersuite.LossLab) { deleteRecordsBefore(t, s, 10) },
		"partitions are added":      func(t *testing.T, s *subscription, _ *brokersuite.LossLab) { s.growTo(t, 3) },
		"the topic is recreated":    func(t *testing.T, s *subscription, _ *brokersuite.LossLab) { s.recreate(t) },
		"the topic is recreated under a worker": func(t *testing.T, s *subscription, lab *brokersuite.LossLab) {
			lab.Start()
			s.publish(t, s.numbered(10, 1, 1)...)
			lab.AwaitAcked(1)
			s.recreate(t)
			s.publish(t, s.numbered(11, 1, 1)...)
			lab.AwaitAcked(2)
		},
		"markers and an aborted transaction are removed": func(t *testing.T, s *subscription, lab *brokersuite.LossLab) {
			s.beginTransaction(t, "committed")()
			client := s.client(t, kgo.TransactionalID(servers.UniqueName("shop")))
			must.Succeed(t, client.BeginTransaction())
			must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: s.topic}).FirstErr())
			must.Succeed(t, client.EndTransaction(t.Context(), kgo.TryAbort))
			lab.Start()
			await.True(t, waitTimeout, "the offset after both transactions", func() bool { return s.committedOffset(t, 0) == 14 })
			deleteRecordsBefore(t, s, 14)
		},
		"another program has stopped before a marker": func(t *testing.T, s *subscription, _ *brokersuite.LossLab) {
			s.beginTransaction(t, "committed")()
			admin := s.admin(t)
			await.True(t, waitTimeout, "the marker", func() bool { return must.Get(admin.ListEndOffsets(t.Context(), s.topic))[s.topic][0].Offset == 12 })
			must.Succeed(t, admin.CommitAllOffsets(t.Context(), s.config.Group, offsetsAt(s.topic, 11)))
			deleteRecordsBefore(t, s, 12)
		},
		"unread messages are compacted": func(t *testing.T, s *subscription, _ *brokersuite.LossLab) {
			s.alterTopic(t, "cleanup.policy", "compact")
			s.alterTopic(t, "min.cleanable.dirty.ratio", "0")
			s.alterTopic(t, "segment.ms", "1000")
			publisher := s.publisher(t)
			await.True(t, 2*waitTimeout, "the compaction", func() bool {
				must.Succeed(t, publisher.Publish(t.Context(), s.numbered(10, 3, 3)))
				reader := s.client(t, kgo.ConsumeTopics(s.topic))
				defer reader.Close()
				return poll(t, reader, 1)[0].Offset > 10
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, lab := afterTenMessages(t)
			change(t, s, lab)
			lab.Stop()

			s.publish(t, s.numbered(100, 6, 6)...)
			lab.Handle(6)
			lab.Want()
		})
	}
}

func TestAShareGroupFindsALossAtItsStart(t *testing.T) {
	servers.Long(t)
	s := newShareGroup(t, brokerAddresses(servers.Kafka(t)), 1, longLock)
	lab := brokersuite.NewLossLab(t, s.shareSource)
	s.publish(t, s.numbered(0, 10, 3)...)
	lab.Handle(10)

	deleteRecordsBefore(t, s, 10)
	s.beginTransaction(t, "committed")()
	lab.Handle(1)
	lab.Want()

	deleteRecordsBefore(t, s, 12) // with the marker
	s.publish(t, s.numbered(12, 8, 3)...)
	lab.Handle(8)
	lab.Want()

	s.publish(t, s.numbered(20, 15, 3)...)
	deleteRecordsBefore(t, s, 30)
	lab.EndBeforeStoring()
	lab.Handle(5)
	lab.Want("to 29: the topic's retention or a person has removed them, about 10 before")
}

// The second partition stays empty, and at first the group has no offset in either.
func TestABacklogEndsInTraffic(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 2})
	brokersuite.CheckBacklog(t, s.source(t), func() { s.publish(t, s.numbered(0, 1, 1)...) })
}

func TestABacklogHasOnlyEarlierTransactions(t *testing.T) {
	servers.Long(t)
	s, lab := afterTenMessages(t)
	lab.Start()
	commit := s.beginTransaction(t, "earlier")
	done := must.Get(s.source(t).Backlog(t.Context()))
	s.beginTransaction(t, "later")
	if must.Get(done(t.Context())) {
		t.Error("the backlog is done while its transaction is open")
	}

	commit()
	await.True(t, waitTimeout, "the end of the backlog", func() bool { return must.Get(done(t.Context())) })
}
