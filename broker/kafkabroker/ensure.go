package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TopicConfig describes topics to create. Brokers and Topics are required.
type TopicConfig struct {
	Brokers []string
	Topics  []string
	// Partitions is each topic's number of partitions; default the broker's
	// (num.partitions). You can add partitions later, but then keys move to other
	// partitions, and their order is lost at that moment.
	Partitions int
	// Replication is how many brokers have a copy of each partition; default the broker's
	// (default.replication.factor).
	Replication int
	// Settings are settings of the topics, such as retention.ms or min.insync.replicas.
	Settings map[string]string
	// Options are passed to the client library: TLS, SASL, a dialer.
	Options []kgo.Opt
}

// EnsureTopics creates the topics that don't exist. It does not change an existing topic,
// and returns an error if that has another number of partitions than Partitions.
func EnsureTopics(ctx context.Context, c TopicConfig) error { return ensureTopics(ctx, c, false) }

// ensureTopics is EnsureTopics. With mayHaveGrown it also accepts more partitions, because a
// service must still start with its URL after an operator has added some.
func ensureTopics(ctx context.Context, c TopicConfig, mayHaveGrown bool) error {
	lacksNames := len(c.Brokers) == 0 || len(c.Topics) == 0
	hasNegative := c.Partitions < 0 || c.Replication < 0
	if lacksNames || hasNegative {
		return fmt.Errorf("yekbar/broker/kafkabroker: TopicConfig needs brokers and topics, and no negative numbers: Brokers is %q, Topics is %q", c.Brokers, c.Topics)
	}

	client, err := connectToAnswering(ctx, c.Brokers, c.Options)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	settings := map[string]*string{}
	for _, name := range slices.Sorted(maps.Keys(c.Settings)) {
		settings[name] = new(c.Settings[name])
	}

	// -1 asks for the broker's default.
	partitions := int32(cmp.Or(c.Partitions, -1))
	replication := int16(cmp.Or(c.Replication, -1))
	created, err := admin.CreateTopics(ctx, partitions, replication, settings, c.Topics...)

	refusal := problem(err, "the topics %q can't be created", c.Topics)
	for _, t := range created.Sorted() {
		if !errors.Is(t.Err, kerr.TopicAlreadyExists) {
			refusal = cmp.Or(refusal, problem(t.Err, "topic %q can't be created", t.Topic))
		}
	}

	// A server may also refuse topics that it has: for lack of a right, of room, or of this request.
	if refusal != nil {
		if _, err := readTopics(ctx, admin, c.Topics); err != nil {
			return refusal
		}
	}
	return waitForTopics(ctx, client, c, mayHaveGrown)
}

// retryPause is the pause between two questions whether a broker knows a new setting.
const retryPause = 50 * time.Millisecond

// waitForTopics waits until every broker that answers knows the topics, because each broker
// learns of them separately. It also compares the number of partitions.
func waitForTopics(ctx context.Context, client *kgo.Client, c TopicConfig, mayHaveGrown bool) error {
	tick := time.NewTicker(retryPause)
	defer tick.Stop()

	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return problem(err, "the cluster's brokers can't be read")
	}

	for _, id := range brokers.NodeIDs() {
		for {
			err := checkTopics(ctx, client.Broker(int(id)), c, mayHaveGrown)
			if err == nil {
				break
			}
			if !errors.Is(err, errNotYet) {
				return err
			}

			select {
			case <-tick.C:
			case <-ctx.Done():
				return problem(err, "broker %d does not know the topics %q", id, c.Topics)
			}
		}
	}
	return nil
}

var errNotYet = errors.New("the broker does not know the topic yet")

// checkTopics returns errNotYet if a broker does not know the topics yet. It returns nil if
// the broker does not answer, because it will know them when it is back.
func checkTopics(ctx context.Context, b *kgo.Broker, c TopicConfig, mayHaveGrown bool) error {
	request := kmsg.NewPtrMetadataRequest()
	for _, name := range c.Topics {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = new(name)
		request.Topics = append(request.Topics, topic)
	}

	response, err := b.RetriableRequest(ctx, request)
	if err != nil {
		if isOutage(err) && ctx.Err() == nil {
			return nil
		}
		return problem(err, "the topics %q can't be read", c.Topics)
	}
	answer, ok := response.(*kmsg.MetadataResponse)
	if !ok {
		return fmt.Errorf("yekbar/broker/kafkabroker: reading the topics: the broker answered with a %T", response)
	}

	for _, topic := range answer.Topics {
		if err := checkTopic(topic, c.Partitions, mayHaveGrown); err != nil {
			return err
		}
	}
	return nil
}

// checkTopic checks a broker's description of one topic. wanted is the number of partitions, or 0
// for any.
func checkTopic(topic kmsg.MetadataResponseTopic, wanted int, mayHaveGrown bool) error {
	name := ""
	if topic.Topic != nil {
		name = *topic.Topic
	}

	partitions := len(topic.Partitions)
	fits := partitions == wanted || (mayHaveGrown && partitions > wanted)
	err := kerr.ErrorForCode(topic.ErrorCode)
	switch {
	case kerr.IsRetriable(err):
		return fmt.Errorf("%w: %w", errNotYet, err)
	case err != nil:
		return problem(err, "topic %q", name)
	case wanted > 0 && !fits:
		return fmt.Errorf("yekbar/broker/kafkabroker: the topic %q exists with %d partitions instead of %d: ask for that number", name, partitions, wanted)
	}

	// A partition must have a leader, but not all of its replicas.
	for _, p := range topic.Partitions {
		err := kerr.ErrorForCode(p.ErrorCode)
		if kerr.IsRetriable(err) && !errors.Is(err, kerr.ReplicaNotAvailable) {
			return fmt.Errorf("%w: %w", errNotYet, err)
		}
	}
	return nil
}
