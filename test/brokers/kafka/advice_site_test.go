package kafka_test

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokeradvice"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site has the tools of an operator. Its group has the name of its topic.
type site struct {
	*brokeradvice.Site
	sub *subscription
}

type row = brokeradvice.Row[*site]

func newSite(base *brokeradvice.Site) *site {
	s := &site{Site: base}
	s.OpenSource = kafkabroker.OpenSource
	s.OpenPublisher = brokeradvice.Publisher(kafkabroker.OpenPublisher)
	s.use(servers.Kafka(s))
	return s
}

func (s *site) use(server string) {
	s.sub = &subscription{topic: s.Topic, config: kafkabroker.SourceConfig{Brokers: brokerAddresses(server), Group: s.Topic}}
	s.URL = server + "/" + s.Topic + "/" + s.Topic + "?ensure=true&partitions=1"
	s.PublisherURL = server
}

func (s *site) createTopic() {
	c := kafkabroker.TopicConfig{Brokers: s.sub.config.Brokers, Topics: []string{s.Topic}, Partitions: 1}
	retryOutages(s.Context(), s, func() error { return kafkabroker.EnsureTopics(s.Context(), c) })
}

func (s *site) deleteTopic() { s.Done(s.sub.admin(s).DeleteTopic(s.Context(), s.Topic)) }
func (s *site) deleteGroup() { s.Done(s.sub.admin(s).DeleteGroup(s.Context(), s.Topic)) }

func (s *site) set(setting, value string) { s.sub.alterTopic(s.T, setting, value) }

// abortAndRemove adds an aborted record and its marker after three orders, and removes all five.
func (s *site) abortAndRemove() {
	client := s.sub.client(s, kgo.TransactionalID(s.Topic))
	s.Must(client.BeginTransaction())
	s.Must(client.ProduceSync(s.Context(), &kgo.Record{Topic: s.Topic}).FirstErr())
	s.Must(client.EndTransaction(s.Context(), kgo.TryAbort))

	admin := s.sub.admin(s)
	await.True(s, waitTimeout, "the marker", func() bool {
		return must.Get(admin.ListEndOffsets(s.Context(), s.Topic))[s.Topic][0].Offset == 5
	})
	deleteRecordsBefore(s, s.sub, 5)
}
