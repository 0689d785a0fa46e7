package kafkabroker

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/yekbar-go/yekbar/broker"
)

// A topicSet has the topics of a subscription, with the IDs that Kafka gave them. If a
// topic is deleted and created again, it has another ID.
type topicSet struct {
	ids        map[string]kadm.TopicID
	names      map[kadm.TopicID]string
	partitions int
	// recreated has the topics that were created again while this source was open. The
	// group starts with their first message.
	recreated map[string]bool
}

// readTopics reads the topics' IDs and partitions.
func readTopics(ctx context.Context, admin *kadm.Client, names []string) (*topicSet, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, problem(err, "the topics %q can't be read", names)
	}
	all := &topicSet{ids: map[string]kadm.TopicID{}, names: map[kadm.TopicID]string{}}
	for _, name := range names {
		t, ok := found[name]
		if !ok || t.Err != nil {
			return nil, problem(cmp.Or(t.Err, error(kerr.UnknownTopicOrPartition)), "topic %q", name)
		}
		all.ids[name], all.names[t.ID] = t.ID, name
		all.partitions += len(t.Partitions)
	}
	return all, nil
}

// topicName returns a topic's name. Newer requests have only its ID.
func (s *Source) topicName(topic string, id kadm.TopicID) string {
	if topic == "" {
		return s.topics.Load().names[id]
	}
	return topic
}

// topicID returns an ID as Kafka's tools print it, or "" if the brokers are too old to have
// one.
func topicID(id kadm.TopicID) string {
	if id == (kadm.TopicID{}) {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// topicChanged reports whether an error may mean that the topic was deleted, and perhaps
// created again.
func topicChanged(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.InconsistentTopicID) || errors.Is(err, kerr.UnknownTopicOrPartition)
}

// rejoinRecreated looks for topics that were created again, after a fetch error said that
// this is possible. The client library would stay with the deleted topic, so
// rejoinRecreated has it join again. The group then starts with the new topic's first
// message.
func (s *Source) rejoinRecreated(ctx context.Context) error {
	if !s.recheckTopics.Load() {
		return nil
	}
	now, err := readTopics(ctx, s.admin, s.config.Topics)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return fmt.Errorf("%w: %w", broker.ErrOutage, err) // until the topic exists again
	}
	if err != nil {
		return err
	}
	s.recheckTopics.Store(false)
	before := s.topics.Load()
	now.recreated = maps.Clone(before.recreated)
	var others []string
	for name, id := range now.ids {
		if id != before.ids[name] {
			others = append(others, name)
			if now.recreated == nil {
				now.recreated = map[string]bool{}
			}
			now.recreated[name] = true
		}
	}
	s.topics.Store(now)
	if len(others) == 0 {
		return nil
	}
	s.config.Logger.Warn("topics were deleted and created again; the group starts with their first message", "group", s.config.Group, "topics", others)
	s.leaveTopics(others)
	s.client.PurgeTopicsFromConsuming(others...)
	s.client.AddConsumeTopics(others...)
	return nil
}

// leaveTopics loses the partitions of topics that were deleted, and reports their remaining
// messages as lost. A commit for them would change the offset of the new topic.
func (s *Source) leaveTopics(topics []string) {
	var left []*partition
	var losses []Loss
	s.mu.Lock()
	for at, p := range s.assigned {
		if !slices.Contains(topics, at.topic) {
			continue
		}
		if left = append(left, p); p.next > 0 {
			losses = append(losses, Loss{p.topic, p.partition, p.next, 0})
		}
	}
	s.mu.Unlock()
	s.losePartitions(left, errRevoked)
	for _, l := range losses {
		s.reportLoss(l)
	}
}
