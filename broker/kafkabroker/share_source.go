package kafkabroker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// How a share source works
//
// In a share group, the broker locks each record for the member that fetches it. That lock is the
// delivery's lease. Each record is acknowledged by itself, so there are no offsets to commit.
//
// # From the broker to the worker and back
//
//  1. Join (share_member.go). Heartbeats keep the source in the group, and their answers assign
//     partitions. Each partition goes to the session with the broker that leads it.
//  2. Fetch (share_session.go). While Receive waits, the sessions fetch at most as many records as
//     it asks for. They don't fetch ahead, because a record's lock runs from its fetch.
//  3. Deliver (this file). Receive takes the ready deliveries. If no Receive takes a delivery
//     within half of its lock, the source gives it back.
//  4. Settle (share_delivery.go). Ack accepts the record, Nack releases it, and Extend renews its
//     lock. Each hands an acknowledgement to the delivery's session, and waits for the result.
//  5. Acknowledge (share_acknowledge.go). The session sends all waiting acknowledgements in one
//     request, before its next fetch.
//
// A message is acknowledged when the broker has answered step 5 without an error for its
// partition. Only then does Ack return nil. After a Nack the broker delivers the message again at
// once, to any member, unless it has reached the group's limit of deliveries.
//
// # A lost connection
//
// If a request of a session fails as a whole, the session starts again. All its unsettled
// deliveries are lost, and the broker delivers them again. A late Ack returns broker.ErrLost, and
// sends nothing. An Ack that was on its way also returns broker.ErrLost, although the broker may
// have accepted the record.
//
// A delivery is also lost when its lock ends, when its partition gets another leader, or when the
// group removes this member. A new assignment of partitions loses no delivery.
//
// # A stop
//
// Close ends Receive, and waits for the running requests. Each session then sends its waiting
// acknowledgements and ends, which releases its unsettled records. Last, the source leaves the
// group. Close doesn't wait for handlers.
//
// # Goroutines and locks
//
// One goroutine sends the heartbeats (runMembership), and each session has one for its requests
// (session.run). Close waits for them. Each delivery has a timer for its lock. ShareSource.mu
// guards the source, its sessions and its deliveries. It is never held during a request.
//
// # Words
//
//   - Acknowledgement: the protocol's word for accepting, releasing and renewing alike.
//   - Session: the numbered requests of this member to one broker.
//   - Epoch: in a session, the number of the next request. The member has an epoch of its own,
//     which the group sets.
//   - Demand: how many deliveries the running Receive asks for.
//   - Gap: locked offsets without a record. They must be acknowledged too.
//   - Look: a small fetch that leaves the busy partitions out; see turns.Lookout.

// A ShareSource is a member of a share group (KIP-932), whose members share the messages of
// a partition. It joins with the first Receive. Closing it closes its connections.
//
// It sends the requests of the protocol itself. The client library's own share consumer
// can't be used: when it polls again, it accepts all messages that were not settled, and
// its result of an acknowledgement does not say which message it is for.
type ShareSource struct {
	config ShareConfig
	caps   broker.Capabilities
	client *kgo.Client
	admin  *kadm.Client
	member string
	rights readRights // guarded by receiving

	replication int  // the number of replicas that the URL asks for; 0: any
	ensures     bool // the URL has ensure=true

	receiving      *adapter.ReceiveLock
	arrived        chan struct{}   // gets a value when ready or pendingErr is set
	leadersStale   chan struct{}   // gets a value when the leaders must be read again
	rejoin         chan struct{}   // gets a value when Receive is called after we left the group
	ctx            context.Context // ends when Close is called
	requestCtx     context.Context // for the sessions' requests, which may end after ctx
	cancelRequests context.CancelFunc
	goroutines     sync.WaitGroup

	// mu guards all fields below.
	mu sync.Mutex

	started      bool      // runMembership was started
	joined       bool      // the group knows this member
	left         bool      // we left the group, because Receive was not called
	epoch        int32     // the member's, from the last heartbeat
	failingSince time.Time // when heartbeats began to fail; zero if they don't

	topics   map[kadm.TopicID]string
	leaders  map[topicPartition]int32
	assigned []assignedTopic
	sessions map[int32]*session // by broker

	lastReceive time.Time        // when Receive last ended
	demand      int              // the limit of the running Receive; 0 if there is none
	requested   int              // how many records the running fetches may return
	ready       []*shareDelivery // Receive has not returned them yet
	unsettled   map[recordPosition]*shareDelivery
	pendingErr  error // the next Receive returns it, unless deliveries are ready
}

// A recordPosition says where a record is.
type recordPosition struct {
	topicPartition
	offset int64
}

type assignedTopic struct {
	id         kadm.TopicID
	partitions []int32
}

var (
	_ broker.Source   = (*ShareSource)(nil)
	_ broker.Examined = (*ShareSource)(nil)
)

// NewShareSource connects to the cluster, and reads the topics and the group's settings.
// They must be those of the config (see EnsureShareGroup). The user needs the right to
// describe the group's configuration. The source joins the group with the first Receive.
func NewShareSource(ctx context.Context, c ShareConfig) (*ShareSource, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	c = c.withDefaults()

	// If a connection is closed, the broker releases the messages that were received by it. So an
	// idle connection must stay open while handlers run.
	options := append([]kgo.Opt{kgo.ConnIdleTimeout(15 * time.Minute)}, c.Options...)
	client, err := connectToAnswering(ctx, c.Brokers, options)
	if err != nil {
		return nil, err
	}

	s := &ShareSource{
		config:       c,
		client:       client,
		admin:        kadm.NewClient(client),
		rights:       readRights{client: client, topics: c.Topics, group: c.Group},
		member:       rand.Text(),
		receiving:    adapter.NewReceiveLock(),
		arrived:      make(chan struct{}, 1),
		leadersStale: make(chan struct{}, 1),
		rejoin:       make(chan struct{}, 1),
		sessions:     map[int32]*session{},
		unsettled:    map[recordPosition]*shareDelivery{},
	}
	if err := s.readCapabilities(ctx); err != nil {
		client.Close()
		return nil, err
	}

	s.ctx = s.receiving.Context()
	s.requestCtx, s.cancelRequests = context.WithCancel(context.Background())
	return s, nil
}

// Capabilities describes the share group, by its settings when the source was opened.
// Redelivery is the topics' retention, or 0 if it is unknown.
func (s *ShareSource) Capabilities() broker.Capabilities { return s.caps }

// Risks implements broker.Examined. It names the group's delivery limit, as it was when the
// source was opened. Every share group has one. It also has the risks of [Source.Risks].
func (s *ShareSource) Risks(ctx context.Context) ([]broker.Risk, error) {
	risks, err := topicRisks(ctx, s.admin, s.config.Topics, s.replication)
	risks = append(risks, s.loweredLimits(ctx)...)
	return append(risks, s.limitRisk()), err
}

// IsInherent implements broker.Inherent.
func (s *ShareSource) IsInherent(r broker.Risk) bool { return r == s.limitRisk() }

func (s *ShareSource) limitRisk() broker.Risk {
	return broker.Risk{
		Text: fmt.Sprintf("the share group %q gives a message up after %d deliveries, and each crash counts. The message is then lost, unless the group has a dead letter topic", s.config.Group, s.caps.MaxAttempts),
		Mend: "use a consumer group, which has no limit. Or raise the limit (deliveries=10&ensure=true; before Kafka 4.4, group.share.delivery.count.limit on the brokers), and from 4.4 on set the group's errors.deadletterqueue.topic.name",
	}
}

// Receive waits for a message, and returns those that have arrived, at most limit.
// Concurrent calls take turns. The first call joins the group.
func (s *ShareSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	if limit < 1 {
		return nil, fmt.Errorf("yekbar/broker/kafkabroker: Receive with limit %d: at least 1 is needed", limit)
	}

	if err := s.receiving.Lock(ctx); err != nil {
		return nil, err
	}
	defer s.receiving.Unlock()

	return s.rights.receive(ctx, func() ([]broker.Delivery, error) { return s.waitForDeliveries(ctx, limit) })
}

// waitForDeliveries returns the next deliveries, or an error. s.receiving is locked.
func (s *ShareSource) waitForDeliveries(ctx context.Context, limit int) ([]broker.Delivery, error) {
	s.setDemand(limit)
	defer s.setDemand(0)

	for {
		deliveries, err := s.takeReady(limit)
		if len(deliveries) > 0 || err != nil {
			return deliveries, err
		}

		select {
		case <-s.arrived:
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.ctx.Done():
			return nil, broker.ErrClosed
		}
	}
}

// Close gives back unsettled messages, leaves the group and closes the connections. If ctx
// ends first, the broker releases the messages by itself.
func (s *ShareSource) Close(ctx context.Context) error {
	if first := s.receiving.Close(); !first {
		return nil
	}

	// Running requests may settle or deliver messages. So they are cancelled only if ctx ends.
	stopWatchingCtx := context.AfterFunc(ctx, s.cancelRequests)
	defer stopWatchingCtx()
	s.goroutines.Wait()

	defer s.cancelRequests()
	defer s.client.Close()

	// s.sessions needs no lock here, because the goroutine that adds sessions has ended.
	var errs []error
	for _, sess := range s.sessions {
		errs = append(errs, sess.close(ctx))
	}
	errs = append(errs, s.leave(ctx))
	return errors.Join(errs...)
}

// readCapabilities reads the group's settings and the topics' retention.
func (s *ShareSource) readCapabilities(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	if err := checkShareVersions(ctx, s.admin); err != nil {
		return err
	}
	if err := s.readLeaders(ctx); err != nil {
		return err
	}

	group, err := readShareSettings(ctx, s.client, s.config.Group)
	if err != nil {
		return err
	}
	if err := group.check(s.config); err != nil {
		return err
	}

	declared, longest := readRetention(ctx, s.admin, s.config.Topics)
	s.caps = broker.Capabilities{
		StableID:          true,
		Counts:            true,
		Lease:             group.lock,
		Extendable:        group.renews,
		ConfirmsAck:       true,
		Redelivery:        declared,
		LongestRedelivery: longest,
		ManyTopics:        len(s.config.Topics) > 1,
		MaxAttempts:       group.deliveries,
		Subscription:      "kafka " + strings.Join(s.config.Topics, ",") + "/" + s.config.Group,
	}
	return nil
}

// setDemand notes how many messages Receive wants, and wakes the goroutines that fetch
// them. A demand of 0 says that Receive has ended.
func (s *ShareSource) setDemand(demand int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.demand = demand
	if demand == 0 || s.ctx.Err() != nil {
		s.lastReceive = time.Now()
		return
	}

	if s.left {
		signal(s.rejoin)
	}
	if !s.started {
		s.started = true
		s.goroutines.Go(s.runMembership)
	}

	for _, sess := range s.sessions {
		signal(sess.wake)
	}
}

// takeReady returns deliveries that have arrived. If there are none, it returns pendingErr.
func (s *ShareSource) takeReady(limit int) (deliveries []broker.Delivery, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.ready = slices.DeleteFunc(s.ready, func(d *shareDelivery) bool { return d.isLost })

	n := adapter.Fitting(s.ready, limit, func(d *shareDelivery) int { return recordSize(d.record) })
	for _, d := range s.ready[:n] {
		// The timer was set to half of the lock. The worker gets the rest of the lock, too.
		d.timer.Reset(time.Until(d.lockEnd))
		d.taken = true
		deliveries = append(deliveries, d)
	}
	s.ready = slices.Delete(s.ready, 0, n)

	if len(deliveries) == 0 {
		err = s.pendingErr
		s.pendingErr = nil
	}
	return deliveries, err
}

// noteError sets pendingErr, and wakes Receive. The first error that is not an outage stays.
// s.mu is held.
func (s *ShareSource) noteError(err error) {
	if s.pendingErr == nil || errors.Is(s.pendingErr, broker.ErrOutage) {
		s.pendingErr = err
		signal(s.arrived)
	}
}

// noteRequestError notes the error of a request, unless the next request can succeed. s.mu
// is held.
func (s *ShareSource) noteRequestError(err error, format string, args ...any) {
	if means := meaningsOf(err).receive; means != ignored {
		s.noteError(problemAs(err, means, format, args...))
	}
}

// clearOutage forgets a pending outage, because a broker has answered. s.mu is held.
func (s *ShareSource) clearOutage() {
	if errors.Is(s.pendingErr, broker.ErrOutage) {
		s.pendingErr = nil
	}
}
