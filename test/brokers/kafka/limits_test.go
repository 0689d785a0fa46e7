package kafka_test

import (
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func (s *subscription) setConfig(t testing.TB, name, value string) {
	t.Helper()
	answer, err := s.admin(t).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}, s.topic)
	if err == nil {
		err = answer[0].Err
	}
	if err != nil {
		t.Fatal(err)
	}
	await.True(t, waitTimeout, "the new setting", func() bool {
		configs, err := s.admin(t).DescribeTopicConfigs(t.Context(), s.topic)
		return err == nil && slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == name && c.MaybeValue() == value })
	})
}

// randomMessages returns n messages of the given size. Their content can't be compressed.
func (s *subscription) randomMessages(n, size int) []*yekbar.Message {
	ms := s.numbered(0, n, n)
	for _, m := range ms {
		m.Payload = make([]byte, size)
		rand.Read(m.Payload)
	}
	return ms
}

// TestLimitChanges changes the topic's limit while a publisher is open. Its batches must
// follow the limit, and only a message that is too large itself may be refused.
func TestLimitChanges(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	p := s.publisher(t)
	publish := func(ms ...*yekbar.Message) error { t.Helper(); return p.Publish(t.Context(), ms) }
	if err := publish(s.randomMessages(20, 5000)...); err != nil {
		t.Fatal(err)
	}
	s.setConfig(t, "max.message.bytes", strconv.Itoa(20_000))
	if err := publish(s.randomMessages(20, 5000)...); err != nil {
		t.Errorf("after the limit was lowered: %v", err)
	}
	expectOneFailure(t, publish(append(s.randomMessages(3, 5000), s.randomMessages(1, 30_000)...)...), 3, broker.ErrTooLarge)
	s.setConfig(t, "max.message.bytes", strconv.Itoa(3_000_000))
	if err := publish(s.randomMessages(1, 2_000_000)...); err != nil {
		t.Errorf("after the limit was raised: %v", err)
	}
}

// TestRefusedMessagesFailAlone publishes a message without a key to a compacted topic. The
// broker refuses its whole batch, but the other messages must succeed.
func TestRefusedMessagesFailAlone(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Settings: map[string]string{"cleanup.policy": "compact"}})
	ms := s.numbered(0, 5, 5)
	ms[2].OrderingKey = ""
	err := s.publisher(t).Publish(t.Context(), ms)
	expectOneFailure(t, err, 2, nil)
	var partly *broker.PublishError
	if !errors.As(err, &partly) || !yekbar.IsPermanent(errors.Unwrap(partly.Failed[2])) {
		t.Errorf("the refusal is not permanent: %v", err)
	}
}

// expectOneFailure fails the test unless all messages but one were confirmed.
func expectOneFailure(t testing.TB, err error, which int, want error) {
	t.Helper()
	var failed *broker.PublishError
	if !errors.As(err, &failed) || len(failed.Failed) != 1 || failed.Failed[which] == nil || want != nil && !errors.Is(failed.Failed[which], want) {
		t.Fatalf("Publish returned %v, want message %d alone to fail with %v", err, which, want)
	}
	if slices.Contains(failed.Confirmed, which) {
		t.Errorf("message %d is confirmed as well", which)
	}
}

// TestPublishWithFewRights publishes as a user who has no right to read the limits.
func TestPublishWithFewRights(t *testing.T) {
	t.Parallel()
	server := servers.StartKafka(t, servers.Options{Steady: true, Settings: map[string]string{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true",
		"super.users":                    "User:admin",
	}})
	s := newSubscription(t, brokerAddresses(server.URL()), kafkabroker.TopicConfig{})
	acls := kadm.NewACLs().Topics(s.topic).ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpWrite, kadm.OpRead, kadm.OpDescribe).Allow("User:ANONYMOUS").AllowHosts()
	if answer, err := s.admin(t).CreateACLs(t.Context(), acls); err != nil || answer[0].Err != nil {
		t.Fatal(err, answer)
	}
	await.True(t, waitTimeout, "the missing right", func() bool {
		_, err := s.admin(t).DescribeTopicConfigs(t.Context(), s.topic)
		return err != nil
	})
	p, err := kafkabroker.NewPublisher(t.Context(), kafkabroker.PublisherConfig{Brokers: s.config.Brokers, Topics: []string{s.topic}})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Publish(t.Context(), s.numbered(0, 3, 3)); err != nil {
		t.Error(err)
	}
	if err := p.Close(t.Context()); err != nil {
		t.Error(err)
	}
	brokersuite.Ack(t, receiveOverOutages(t, s.source(t), 3)...) // a new server has yet to create its topic of offsets
}

// TestRetention has segments of 10 s that are removed when their last message is 3 s old.
// The broker looks for them each second, and a producer's clock may be 1 h fast.
func TestRetention(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Settings: map[string]string{
		"retention.ms": "3000", "segment.ms": "10000", "message.timestamp.after.max.ms": "3600000"}})
	caps := s.source(t).Capabilities()
	if want := time.Hour + 14*time.Second; caps.Redelivery != 3*time.Second || caps.LongestRedelivery != want {
		t.Errorf("Redelivery is %v and LongestRedelivery %v, want 3s and %v", caps.Redelivery, caps.LongestRedelivery, want)
	}
}
