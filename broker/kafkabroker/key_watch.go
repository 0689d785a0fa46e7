package kafkabroker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

const (
	// compareKeysEvery is the pause between two comparisons with the keys of a topic.
	compareKeysEvery = time.Hour
	// compareKeysRetry is that pause after an error.
	compareKeysRetry = time.Minute
)

// NewWarnings returns the warnings of [Publisher.Placements] for the topics to which this
// publisher has sent keys. A relay calls it every few seconds, beside its work. It reads a topic
// after its first key and then once an hour. Calls in between return nothing for that topic.
func (p *Publisher) NewWarnings(ctx context.Context) []yekbar.Warning {
	var found []yekbar.Warning
	for topic, before := range p.keyed.due(time.Now()) {
		placement := p.keyCheck().one(ctx, topic, before)
		if placement.Warning.Text != "" {
			found = append(found, placement.Warning)
		}
		p.keyed.compared(topic, placement.Err)
	}
	return found
}

// keyedTopics are the topics to which a publisher has sent keys. The zero value has none.
type keyedTopics struct {
	mu     sync.Mutex
	byName map[string]keyedTopic
}

type keyedTopic struct {
	due time.Time // of the next comparison
	// before is when the publisher sent its first key. The first comparison looks at the records
	// before that, because a busy publisher soon has only its own at the end of the topic. For
	// later comparisons it is zero.
	before time.Time
}

// add is called before a key is sent.
func (k *keyedTopics) add(name string) {
	k.mu.Lock()
	defer k.mu.Unlock()

	if k.byName == nil {
		k.byName = map[string]keyedTopic{}
	}
	if _, known := k.byName[name]; !known {
		k.byName[name] = keyedTopic{before: time.Now()}
	}
}

// due returns the topics to compare now, each with its keyedTopic.before.
func (k *keyedTopics) due(now time.Time) map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()

	due := map[string]time.Time{}
	for name, topic := range k.byName {
		if !topic.due.After(now) {
			due[name] = topic.before
		}
	}
	return due
}

// compared plans the next comparison, after one that has ended with err.
func (k *keyedTopics) compared(name string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	switch {
	case topicChanged(err):
		delete(k.byName, name)
	case err == nil, errors.Is(err, errors.ErrUnsupported):
		k.byName[name] = keyedTopic{due: time.Now().Add(compareKeysEvery)}
	default:
		k.byName[name] = keyedTopic{due: time.Now().Add(compareKeysRetry), before: k.byName[name].before}
	}
}
