package rabbitbroker

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/broker"
)

const argMaxPriority = "x-max-priority"

// orderState holds a source's facts about the order of its messages.
type orderState struct {
	needed           atomic.Bool   // see Source.NeedOrder
	priorities       atomic.Uint64 // has a bit for each rank that has arrived; see queueSettings.rank
	waitsForStranger atomic.Bool   // the queue has a consumer that doesn't hold the order lock
	unlocked         atomic.Bool   // the source fetches without the order lock
}

// NeedOrder says whether the caller relies on the order of the messages. The default is true with
// SourceConfig.SingleActive, or on a queue with x-single-active-consumer. Call it before the first
// Receive; a worker does that.
//
// If the order is needed, the source behaves as with SingleActive. If not, it never waits for
// the other consumers of a queue without x-single-active-consumer.
func (s *Source) NeedOrder(needed bool) { s.order.needed.Store(needed) }

func (s *Source) needsOrder() bool { return s.order.needed.Load() }

// hasFixedConsumer reports whether the source keeps one consumer with one prefetch, and gives no
// single message back to the server. A queue with a single active consumer would pass to another
// source whenever this source replaced its consumer.
func (s *Source) hasFixedConsumer() bool {
	return s.config.singleActive(s.settings()) || s.needsOrder()
}

// singleActive reports whether the configuration or the queue asks for one source at a time.
func (c *SourceConfig) singleActive(q queueSettings) bool { return c.SingleActive || q.singleActive() }

// fixedPrefetch returns the prefetch of a fixed consumer. The caller holds the token.
func (s *Source) fixedPrefetch(limit int) int {
	// Without SingleActive, setDefaults has turned a missing Prefetch into maxPrefetch.
	if isConfigured := s.config.SingleActive || s.config.Prefetch < maxPrefetch; isConfigured {
		return s.config.Prefetch
	}

	// The limit of the first Receive decides, also for the consumers of later channels.
	s.firstPrefetch = cmp.Or(s.firstPrefetch, max(limit, singleActivePrefetch))
	return s.firstPrefetch
}

// OrderRisks returns risks that can change the order of the messages, or make the source wait to
// keep it. It returns nothing if no order is needed; see NeedOrder. A worker asks every few
// seconds, and warns of the risks. yekbar doctor reports them too.
func (s *Source) OrderRisks(ctx context.Context) (risks []broker.Risk) {
	if !s.needsOrder() {
		return nil
	}

	q := s.settings()
	add := func(text, mend string) {
		risks = append(risks, broker.Risk{Text: fmt.Sprintf("the queue %q %s", s.config.Queue, text), Mend: mend})
	}

	if q.unread && s.config.SingleActive {
		risks = append(risks, s.config.unreadOrderRisk())
	}
	if s.order.unlocked.Load() && s.config.SingleActive {
		add("is auto-delete, and the user may not create its lock, so a second process would change the order of its messages", s.config.grantAdvice()+", and restart the workers")
	}
	if s.order.waitsForStranger.Load() {
		add("has another consumer, such as an old service or an earlier release. To keep the order, this process receives nothing until it has left",
			"stop that consumer (rabbitmqctl list_consumers), or set worker.Config.Order to Unordered if the handler needs no order")
	}

	deliversToAll := !q.unread && !q.singleActive()
	if deliversToAll && s.consumersNow(ctx) > 1 {
		add("has several consumers and no x-single-active-consumer, so its messages are handled in any order",
			"stop all consumers but the workers (rabbitmqctl list_consumers), or use a queue with x-single-active-consumer")
	}

	if bits.OnesCount64(s.order.priorities.Load()) > 1 {
		text := "gets messages of different priorities, so a message can overtake an earlier one of its ordering key"
		if q.unread && !q.isQuorum() {
			text += ", if the queue has x-max-priority"
		}
		add(text, "give all messages of an ordering key the same priority. The warning ends at a restart, if all messages have one priority by then")
	}
	return risks
}

// consumersNow returns the number of the queue's consumers, or 0 if the server doesn't tell it
// before ctx ends. Receive reports an outage.
func (s *Source) consumersNow(ctx context.Context) int {
	return askAside(ctx, s, func(conn *connection) int {
		n, _ := conn.countConsumers(s.config.Queue)
		return n
	})
}

func (c *SourceConfig) unreadOrderRisk() broker.Risk {
	return broker.Risk{
		Text: fmt.Sprintf("whether the queue %q has x-single-active-consumer can't be read. If it hasn't, a second consumer can change the order of its messages", c.Queue),
		Mend: "check it with rabbitmqctl list_queues name arguments, or " + c.grantAdvice(),
	}
}

func (c *SourceConfig) grantAdvice() string {
	return fmt.Sprintf("give the user the right to configure %q and %q (rabbitmqctl set_permissions)", c.Queue, c.Queue+lockSuffix)
}

// notePriority records the priority of a message that has arrived.
func (s *Source) notePriority(priority uint8) {
	s.order.priorities.Or(1 << (s.settings().rank(int(priority)) % 64))
}

// rank returns the same number for priorities that the queue doesn't tell apart.
func (q queueSettings) rank(priority int) int {
	switch {
	case q.isQuorum() && q.major < 4:
		return 0
	case q.isQuorum() && !atLeast(q.major, q.minor, 4, 3):
		return min(priority/5, 1) // up to 4 is normal, all others are high
	case q.isQuorum(), q.unread:
		return priority
	}
	highest, _ := wholeNumber(q.args[argMaxPriority])
	return min(priority, highest)
}
