package kafkabroker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
)

// firstComparisonTimeout is how long the first key of a topic waits for the comparison.
const firstComparisonTimeout = 5 * time.Second

// A keyGate keeps a publisher without a chosen partitioner out of the topics whose keys clearly
// follow another one. There, a key's new messages would overtake its earlier ones.
type keyGate struct {
	compare  func(ctx context.Context, topic string) Placement
	refusals sync.Map // by compared topic: its error, or nil if the publisher may send
}

// check returns an error for each topic of the messages to which the publisher must not send.
// It compares a topic before its first key. A nil gate refuses nothing.
//
// A refusal is also for the topic's messages without a key. If these passed, a relay would blame
// the other messages themselves, and use up their attempts.
func (g *keyGate) check(ctx context.Context, ms []*yekbar.Message) map[string]error {
	if g == nil {
		return nil
	}

	refused := map[string]error{}
	for _, m := range ms {
		refusal, compared := g.refusals.Load(m.Topic)
		if !compared && m.OrderingKey != "" {
			refusal = g.compareOnce(ctx, m.Topic)
		}
		if err, ok := refusal.(error); ok {
			refused[m.Topic] = err
		}
	}
	return refused
}

// compareOnce compares a topic, and remembers the result. If the topic can't be read, the
// publisher may send: it needs no right to read, and a slow read must not stop it.
func (g *keyGate) compareOnce(ctx context.Context, topic string) error {
	limited, cancel := context.WithTimeout(ctx, firstComparisonTimeout)
	defer cancel()
	placement := g.compare(limited, topic)
	if err := ctx.Err(); err != nil {
		return err
	}

	var refusal error
	if placement.onlyOther {
		refusal = fmt.Errorf("nothing is sent to this topic, because its recent keys were placed by the partitioner %s, and none is chosen here: "+
			"set partitioner=%[1]s in the publisher's URL, or PublisherConfig.Partitioner. If all producers change to the default, set partitioner=%s", placement.Other, Java)
	}

	// If two calls have compared at once, the first result counts for both.
	first, _ := g.refusals.LoadOrStore(topic, refusal)
	refusal, _ = first.(error)
	return refusal
}
