package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/yekbar-go/yekbar/broker"
)

// Risks implements broker.Examined. It looks for settings with which one failed broker loses
// messages of a replicated topic. Without the right to describe configurations, the error is
// errors.ErrUnsupported.
func (s *Source) Risks(ctx context.Context) ([]broker.Risk, error) {
	return topicRisks(ctx, s.admin, s.config.Topics)
}

func topicRisks(ctx context.Context, admin *kadm.Client, names []string) (risks []broker.Risk, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	topics, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, problem(err, "the topics %q can't be read", names)
	}
	configs, err := admin.DescribeTopicConfigs(ctx, names...)
	if forbidden(err) { // this right is optional
		return nil, fmt.Errorf("%w: this user may not describe the configuration of the topics %q", errors.ErrUnsupported, names)
	}
	if err != nil {
		return nil, problem(err, "the settings of the topics %q can't be read", names)
	}
	for _, c := range configs {
		if err := cmp.Or(c.Err, topics[c.Name].Err); err != nil {
			return risks, problem(err, "the settings of topic %q can't be read", c.Name)
		}
		risks = append(risks, replicaRisks(c.Name, topics[c.Name].Partitions.NumReplicas(), settings(c))...)
	}
	return risks, nil
}

func replicaRisks(topic string, replicas int, settings map[string]string) (risks []broker.Risk) {
	if replicas > 1 && settings["min.insync.replicas"] == "1" {
		risks = append(risks, broker.Risk{
			Text: fmt.Sprintf("the topic %q may confirm a message that only one replica has, which is lost if that broker fails", topic),
			Mend: "give the topic three replicas, and set min.insync.replicas=2",
		})
	}
	if replicas > 1 && settings["unclean.leader.election.enable"] == "true" {
		risks = append(risks, broker.Risk{
			Text: fmt.Sprintf("a replica of the topic %q may become its leader although it lacks confirmed messages", topic),
			Mend: "set unclean.leader.election.enable=false",
		})
	}
	return risks
}
