package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

const (
	// recordRoom is how many bytes MaxSize leaves for key, headers and framing.
	recordRoom = 4 << 10
	// defaultMaxMessage is Kafka's default of message.max.bytes. It is used if the setting
	// can't be read.
	defaultMaxMessage = 1_048_588
	// limitAge is after how long a limit is read again.
	limitAge = time.Minute
)

// limits are the largest batches that the brokers accept, by topic.
type limits struct {
	admin  *kadm.Client
	topics []string // maxPayload is for these topics; if there are none, for the brokers' limit

	mu         sync.Mutex
	byTopic    map[string]limit
	smallest   limit
	refreshing bool
}

type limit struct {
	bytes  int
	readAt time.Time
}

func newLimits(admin *kadm.Client, topics []string) *limits {
	return &limits{admin: admin, topics: topics, byTopic: map[string]limit{}}
}

// topicLimit returns a topic's limit. It asks the broker if the known one is older than
// maxAge.
func (l *limits) topicLimit(ctx context.Context, topic string, maxAge time.Duration) (int, error) {
	l.mu.Lock()
	known := l.byTopic[topic]
	l.mu.Unlock()
	if known.bytes > 0 && time.Since(known.readAt) < maxAge {
		return known.bytes, nil
	}

	configs, err := readTopicSettings(ctx, l.admin, topic)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return 0, err
	}

	bytes := defaultMaxMessage
	for _, c := range configs {
		if n, err := strconv.Atoi(settings(c)["max.message.bytes"]); err == nil && n > 0 {
			bytes = n
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.byTopic[topic] = limit{bytes, time.Now()}
	return bytes, nil
}

// cachedLimit returns a topic's limit without asking the broker.
func (l *limits) cachedLimit(topic string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.byTopic[topic].bytes, defaultMaxMessage)
}

// refresh reads the limits for maxPayload.
func (l *limits) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	smallest, err := l.readSmallest(ctx)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.refreshing = false

	// After a failure the old limit stays, and the next refresh waits as long as after a success.
	if err != nil {
		l.smallest.readAt = time.Now()
		return err
	}

	l.smallest = limit{smallest, time.Now()}
	return nil
}

// readSmallest asks for the smallest limit of l.topics, or for that of the brokers if there are
// no topics.
func (l *limits) readSmallest(ctx context.Context) (int, error) {
	if len(l.topics) == 0 {
		return l.brokerLimit(ctx)
	}

	smallest := 0
	for _, topic := range l.topics {
		bytes, err := l.topicLimit(ctx, topic, 0)
		if err != nil {
			return 0, problem(err, "topic %q", topic)
		}
		if smallest == 0 || bytes < smallest {
			smallest = bytes
		}
	}
	return smallest, nil
}

// brokerLimit returns the smallest message.max.bytes of the brokers.
func (l *limits) brokerLimit(ctx context.Context) (int, error) {
	metadata, err := l.admin.BrokerMetadata(ctx)
	if err != nil {
		return 0, problem(err, "the cluster's brokers can't be read")
	}

	// If there is no answer, such as for lack of a right, the last known limit stays. If a
	// topic has a lower one, publishing finds it.
	configs, _ := l.admin.DescribeBrokerConfigs(ctx, metadata.Brokers.NodeIDs()...)

	smallest := 0
	for _, c := range configs {
		bytes, err := strconv.Atoi(settings(c)["message.max.bytes"])
		if err != nil || bytes <= 0 {
			continue
		}
		if smallest == 0 || bytes < smallest {
			smallest = bytes
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(smallest, l.smallest.bytes, defaultMaxMessage), nil
}

// needsRefresh reports whether the limits are too old. It returns true only once, until
// refresh has ended.
func (l *limits) needsRefresh() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.refreshing || time.Since(l.smallest.readAt) < limitAge {
		return false
	}
	l.refreshing = true
	return true
}

// maxPayload returns the largest payload that all topics accept, by the last refresh.
func (l *limits) maxPayload() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.smallest.bytes-recordRoom, 0)
}
