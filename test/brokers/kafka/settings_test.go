package kafka_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/test/harness/await"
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
