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
	cluster    string // the cluster's ID
	// recreated has the topics that were created again since the group last read them. The
	// group starts with their first message.
	recreated map[string]bool
}

// readTopics reads the topics' IDs and partitions.
func readTopics(ctx context.Context, admin *kadm.Client, names []string) (*topicSet, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	metadata, err := admin.Metadata(ctx, names...)
	if err != nil {
		return nil, problem(err, "the topics %q can't be read", names)
	}

	set := &topicSet{cluster: metadata.Cluster, ids: map[string]kadm.TopicID{}, names: map[kadm.TopicID]string{}}
	for _, name := range names {
		topic, ok := metadata.Topics[name]
		if !ok || topic.Err != nil {
			return nil, problem(cmp.Or(topic.Err, error(kerr.UnknownTopicOrPartition)), "topic %q", name)
		}

		set.ids[name] = topic.ID
		set.names[topic.ID] = name
		set.partitions += len(topic.Partitions)
	}
	return set, nil
}

// replaces reports whether a topic is known to have another ID than before.
func (t *topicSet) replaces(topic, before string) bool {
	now := topicID(t.ids[topic])
	return before != "" && now != "" && now != before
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

	// After an error, recheckTopics stays set, so that the next call looks again.
	now, err := readTopics(ctx, s.admin, s.config.Topics)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return explainDeleted(s.config.Topics, s.ensures)
	}
	if err != nil {
		return err
	}
	s.recheckTopics.Store(false)

	before := s.topics.Load()
	now.recreated = maps.Clone(before.recreated)
	var recreated []string
	for name, id := range now.ids {
		if id == before.ids[name] {
			continue
		}

		recreated = append(recreated, name)
		if now.recreated == nil {
			now.recreated = map[string]bool{}
		}
		now.recreated[name] = true
	}

	s.topics.Store(now)
	if len(recreated) == 0 {
		return nil
	}

	s.logRecreated(recreated...)
	_ = s.loseBacklogOfDeleted(ctx, now) // if it fails, LossBookmark tries again
	s.leaveTopics(recreated)

	s.client.PurgeTopicsFromConsuming(recreated...)
	s.client.AddConsumeTopics(recreated...)
	return nil
}

// explainDeleted returns the outage of an open source whose topic is gone. The source doesn't
// create it again, because an operator may be replacing it.
func explainDeleted(topics []string, ensures bool) error {
	cure := "create it again (EnsureTopics, or kafka-topics.sh --create)"
	if ensures {
		cure = "restart the service, which creates it again"
	}
	return fmt.Errorf("yekbar/broker/kafkabroker: %w: a topic of %q was deleted, or the cluster has lost its data: %s: %w",
		broker.ErrOutage, topics, cure, kerr.UnknownTopicOrPartition)
}

func (s *Source) logRecreated(topics ...string) {
	s.config.Logger.Warn("topics were deleted and created again, and the group goes on in the new ones. If messages were waiting in the old ones, they are lost",
		"group", s.config.Group, "topics", topics)
}

// leaveTopics loses the partitions of topics that were deleted, and calls SourceConfig.OnLoss.
// A commit for them would change the offset of the new topic.
func (s *Source) leaveTopics(topics []string) {
	var left []*partition
	var losses []Loss

	s.mu.Lock()
	for at, p := range s.assigned {
		if !slices.Contains(topics, at.topic) {
			continue
		}
		left = append(left, p)
		if p.next > 0 {
			losses = append(losses, Loss{p.topic, p.partition, p.next, 0})
		}
	}
	s.mu.Unlock()

	s.losePartitions(left, errRevoked)
	for _, l := range losses {
		s.callOnLoss(l)
	}
}
