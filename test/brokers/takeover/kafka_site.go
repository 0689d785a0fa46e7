package takeover

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A KafkaSite has a topic of orders, and a group that reads it.
type KafkaSite struct {
	*Site
	Address, Orders, Group string

	client *kgo.Client
	Admin  *kadm.Client
	sent   int
}

// NewKafkaSite creates the topic on the shared server.
func NewKafkaSite(t *testing.T, partitions int) *KafkaSite {
	return newKafkaSiteOn(t, servers.Kafka(t), partitions)
}

func newKafkaSiteOn(t *testing.T, server string, partitions int) *KafkaSite {
	s := &KafkaSite{Site: newSite(t, kafkabroker.OpenSource), Address: strings.TrimPrefix(server, "kafka://")}
	s.Orders, s.Group = servers.UniqueName("orders"), servers.UniqueName("billing")
	s.Create(s.Orders, partitions)
	s.connect()
	return s
}

// Create creates a topic.
func (s *KafkaSite) Create(topic string, partitions int) {
	await.Success(s, func() error {
		return kafkabroker.EnsureTopics(s.Context(), kafkabroker.TopicConfig{Brokers: []string{s.Address}, Topics: []string{topic}, Partitions: partitions})
	})
}

// connect makes a new client, which knows the topic as it is now.
func (s *KafkaSite) connect() {
	s.client = must.Get(kgo.NewClient(kgo.SeedBrokers(s.Address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableClientMetrics()))
	s.Admin = kadm.NewClient(s.client)
	s.Cleanup(s.client.Close)
}

// URL returns the URL of the group, with options.
func (s *KafkaSite) URL(options string) string {
	return strings.TrimSuffix("kafka://"+s.Address+"/"+s.Orders+"/"+s.Group+"?"+options, "?")
}

func (s *KafkaSite) plain(options string) Release { return Release{Source: s.URL(options)} }

// TakingOver returns a release that takes the group over.
func (s *KafkaSite) TakingOver(options string) Release {
	return Release{Source: s.URL(options), TakesOver: "a move"}
}

// Send publishes n orders of some age.
func (s *KafkaSite) Send(partition int32, n int, age time.Duration) {
	var rs []*kgo.Record
	for range n {
		s.sent++
		value := must.Get(json.Marshal(Order{fmt.Sprint(s.sent), "ada", s.sent}))
		rs = append(rs, &kgo.Record{Topic: s.Orders, Partition: partition, Value: value, Timestamp: time.Now().Add(-age)})
	}
	must.Succeed(s, s.client.ProduceSync(s.Context(), rs...).FirstErr())
}

// StartAt returns the option of a URL that starts a new group at a time.
func StartAt(t time.Time) string { return "start_time=" + string(kafkabroker.StartAt(t)) }
