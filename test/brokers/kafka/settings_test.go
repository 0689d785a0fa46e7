package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func (s *subscription) alterTopic(t *testing.T, setting, value string) {
	t.Helper()
	answers, err := s.admin(t).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: setting, Value: &value}}, s.topic)
	succeed(t, err)
	succeed(t, answers[0].Err)
}

func (s *subscription) growTo(t *testing.T, partitions int) {
	t.Helper()
	admin := s.admin(t)
	answers, err := admin.UpdatePartitions(t.Context(), partitions, s.topic)
	succeed(t, err)
	succeed(t, answers.Error())

	await.True(t, waitTimeout, "the new partitions", func() bool {
		topics, err := admin.ListTopics(t.Context(), s.topic)
		return err == nil && len(topics[s.topic].Partitions) == partitions
	})
}

func TestWorkerWarnsOfUnlimitedTopics(t *testing.T) {
	t.Parallel()
	for setting, values := range map[string]struct{ unlimited, repaired string }{
		"cleanup.policy": {"compact", "compact,delete"},
		"retention.ms":   {"-1", "86400000"},
	} {
		s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Settings: map[string]string{setting: values.unlimited}})
		source := s.source(t)
		w := brokersuite.StartWorker(t, source, memtest.New(), yekbar.Config{}, nil)
		w.Await(t, "a healthy worker with the warning", func() bool {
			return w.Log.Has(setting+"="+values.unlimited) && len(w.Warnings()) == 1 && w.Health() == nil
		})

		s.alterTopic(t, setting, values.repaired)
		w.Await(t, "the end of the cause", func() bool {
			cause, err := source.KeepsLonger(t.Context(), 30*24*time.Hour)
			return err == nil && cause.Text == ""
		})
	}
}

func risksOf(t *testing.T, source broker.Source) string {
	t.Helper()
	risks, err := source.(broker.Examined).Risks(t.Context())
	succeed(t, err)
	return fmt.Sprint(risks)
}

func TestURLIsComparedWithExistingTopic(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{Partitions: 1})
	s.growTo(t, 3)

	grown := s.sourceByURL(t, "&partitions=1&replication=1")
	if risks, order := risksOf(t, grown), grown.Capabilities().Order; risks != "[]" || order != broker.PerKey {
		t.Errorf("with added partitions, the risks are %s and the order is %v; want none, and PerKey", risks, order)
	}

	if risks := risksOf(t, s.sourceByURL(t, "&replication=3")); !strings.Contains(risks, "replication=3") {
		t.Errorf("with too few replicas, the risks are %s", risks)
	}

	_, err := kafkabroker.OpenSource(t.Context(), servers.Kafka(t)+"/"+s.topic+"/g?ensure=true&partitions=4")
	if err == nil || !strings.Contains(err.Error(), "3 partitions instead of 4") {
		t.Errorf("with too few partitions, OpenSource returned %v", err)
	}
}

func TestLoweredLimitOfShareGroupIsARisk(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	running := s.sourceByURL(t, "&protocol=share&lock=30s")
	later := s.sourceByURL(t, "&protocol=share&lock=15s")

	for source, want := range map[broker.Source]bool{running: true, later: false} {
		if risks := risksOf(t, source); strings.Contains(risks, "restart the worker") != want {
			t.Errorf("with a lock of %v, the risks are %s", source.Capabilities().Lease, risks)
		}
	}
}
