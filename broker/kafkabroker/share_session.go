package kafkabroker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker/internal/turns"
)

const (
	// idleWait and heldWait are how long the broker may wait for records in one fetch.
	// heldWait is for sessions with unsettled messages, because an acknowledgement must
	// wait for the running fetch.
	idleWait = 500 * time.Millisecond
	heldWait = 50 * time.Millisecond
	// shareTimeout limits a request, in addition to that wait.
	shareTimeout = 5 * time.Second
	// maxBackoff is the longest pause after a failure.
	maxBackoff = time.Second
)

// A topicIDPartition names a partition in requests.
type topicIDPartition struct {
	topic  kadm.TopicID
	number int32
}

// A session is this member's share session with one broker. Its requests are numbered, and
// sent one after the other. If one is not answered, the broker releases the messages of the
// session, and a new session begins.
type session struct {
	source *ShareSource
	broker int32
	wake   chan struct{} // gets a value when there may be something to send or to fetch

	// ShareSource.mu guards these fields.
	assigned  map[topicIDPartition]string // partitions that this broker leads, with their topics' names
	fetching  map[topicIDPartition]string // partitions that the broker fetches from in this session
	acks      []*acknowledgement          // they wait to be sent
	unsettled int                         // how many deliveries are unsettled
	epoch     int32                       // the number of the next request; 0 starts a session
	lookout   turns.Lookout[topicIDPartition]

	// The other fields need no lock. Only run uses them, and then close.

	failures int // how many requests of run have failed in a row
	// looked says that the last fetch has left the busy partitions out. When a session ends, an
	// older broker may release only the messages of the session's partitions. So the next fetch
	// brings the busy partitions back soon, even if it asks for no records.
	looked bool
}

func newSession(s *ShareSource, node int32) *session {
	return &session{source: s, broker: node, wake: make(chan struct{}, 1), fetching: map[topicIDPartition]string{}}
}

// run sends acknowledgements and fetches records until the source is closed.
func (sess *session) run() {
	s := sess.source
	for s.ctx.Err() == nil {
		acks, records := sess.nextWork()

		var err error
		switch {
		case len(acks) > 0:
			err = sess.acknowledge(s.requestCtx, acks, false)
		case records > 0, sess.looked:
			err = sess.fetch(records)
		default:
			select {
			case <-sess.wake:
			case <-s.ctx.Done():
			}
			continue
		}

		if err == nil {
			sess.failures = 0
			continue
		}

		// The partitions may have moved to another broker. The pause doubles with each failure.
		sess.failures++
		signal(s.leadersStale)
		pause := min(maxBackoff, heartbeatRetry<<min(sess.failures-1, 4))
		select {
		case <-time.After(pause):
		case <-s.ctx.Done():
		}
	}
}

// nextWork returns the acknowledgements to send, or else how many records to fetch. It adds these
// records to ShareSource.requested, and fetch subtracts them again.
func (sess *session) nextWork() (acks []*acknowledgement, records int) {
	s := sess.source
	s.mu.Lock()
	defer s.mu.Unlock()

	// Acknowledgements go first, because their locks are running out.
	if len(sess.acks) > 0 {
		acks = sess.acks
		sess.acks = nil
		return acks, 0
	}

	readyBytes := 0
	for _, d := range s.ready {
		if !d.isLost {
			readyBytes += recordSize(d.record)
		}
	}
	if len(sess.assigned) == 0 || readyBytes >= broker.ReceiveBytes {
		return nil, 0
	}

	// The sessions that have partitions ask for equal parts of the demand, rounded up. Together
	// they ask for no more than Receive still lacks.
	activeSessions := 0
	for _, other := range s.sessions {
		if len(other.assigned) > 0 {
			activeSessions++
		}
	}
	part := (s.demand + activeSessions - 1) / activeSessions
	lacking := s.demand - s.requested - len(s.ready)

	records = max(0, min(part, lacking))
	s.requested += records
	return nil, records
}

// fetch asks the broker for records, at most the given number.
func (sess *session) fetch(records int) error {
	s := sess.source
	s.mu.Lock()
	request, partitions := sess.fetchRequest(records)
	s.mu.Unlock()

	wait := time.Duration(request.MaxWaitMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(s.requestCtx, wait+shareTimeout)
	defer cancel()
	answer, err := sess.sendFetch(ctx, request)

	s.mu.Lock()
	defer s.mu.Unlock()

	// This fetch may have returned fewer records than it asked for. Other sessions can ask for
	// the rest.
	s.requested -= records
	for _, other := range s.sessions {
		signal(other.wake)
	}

	if err != nil {
		return sess.restart(err)
	}
	s.clearOutage()

	// If the session was reset meanwhile, the broker delivers these records again.
	if !sess.advance(request.ShareSessionEpoch) {
		return nil
	}

	sess.fetching = partitions
	if records > 0 {
		sess.lookout.Fetched(countAcquired(answer), sess.looked)
	}
	return sess.handleFetch(answer)
}

// fetchRequest returns a request, and the partitions that the broker will fetch from after
// it. ShareSource.mu is held.
func (sess *session) fetchRequest(records int) (*kmsg.ShareFetchRequest, map[topicIDPartition]string) {
	s := sess.source

	// Now and then a fetch asks only the quiet partitions, so that the busy ones don't starve them.
	partitions := sess.assigned
	quiet := sess.lookout.Look(sess.assigned)
	sess.looked = quiet != nil && records >= turns.LookRecords
	if sess.looked {
		partitions = quiet
		records = turns.LookRecords
	}

	request := kmsg.NewPtrShareFetchRequest()
	request.GroupID = &s.config.Group
	request.MemberID = &s.member
	request.ShareSessionEpoch = sess.epoch
	request.MinBytes = 1
	request.MaxBytes = int32(s.config.FetchBytes)
	request.MaxRecords = int32(records)
	request.BatchSize = int32(records)
	request.ShareAcquireMode = 1 // the broker returns no more than MaxRecords

	switch {
	case sess.looked, records == 0:
		request.MaxWaitMillis = 0
	case sess.unsettled > 0:
		request.MaxWaitMillis = int32(heldWait.Milliseconds())
	default:
		request.MaxWaitMillis = int32(idleWait.Milliseconds())
	}

	sess.listChanges(request, partitions)
	return request, maps.Clone(partitions)
}

// listChanges has a request add and remove partitions, so that the session has the wanted ones.
// The broker remembers a session's partitions, so only its first request lists them all.
// ShareSource.mu is held.
func (sess *session) listChanges(request *kmsg.ShareFetchRequest, wanted map[topicIDPartition]string) {
	added := map[kadm.TopicID][]kmsg.ShareFetchRequestTopicPartition{}
	for p := range wanted {
		if _, known := sess.fetching[p]; !known || sess.epoch == 0 {
			partition := kmsg.NewShareFetchRequestTopicPartition()
			partition.Partition = p.number
			partition.PartitionMaxBytes = request.MaxBytes
			added[p.topic] = append(added[p.topic], partition)
		}
	}
	for id, partitions := range added {
		topic := kmsg.NewShareFetchRequestTopic()
		topic.TopicID = id
		topic.Partitions = partitions
		request.Topics = append(request.Topics, topic)
	}

	removed := map[kadm.TopicID][]int32{}
	for p := range sess.fetching {
		if _, stays := wanted[p]; !stays && sess.epoch > 0 {
			removed[p.topic] = append(removed[p.topic], p.number)
		}
	}
	for id, partitions := range removed {
		topic := kmsg.NewShareFetchRequestForgottenTopicsData()
		topic.TopicID = id
		topic.Partitions = partitions
		request.ForgottenTopicsData = append(request.ForgottenTopicsData, topic)
	}
}

// sendFetch sends a request to the session's broker. The error is that of the whole request.
// Those of single partitions are in the answer.
func (sess *session) sendFetch(ctx context.Context, request *kmsg.ShareFetchRequest) (*kmsg.ShareFetchResponse, error) {
	response, err := sess.source.client.Broker(int(sess.broker)).Request(ctx, request)
	if err != nil {
		return nil, err
	}

	answer, ok := response.(*kmsg.ShareFetchResponse)
	if !ok {
		return nil, fmt.Errorf("the broker answered a fetch with %T", response)
	}
	return answer, withMessage(answer.ErrorCode, answer.ErrorMessage)
}

// countAcquired returns how many records a fetch has locked in each partition.
func countAcquired(answer *kmsg.ShareFetchResponse) map[topicIDPartition]int {
	counts := map[topicIDPartition]int{}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			for _, locked := range p.AcquiredRecords {
				counts[topicIDPartition{t.TopicID, p.Partition}] += int(locked.LastOffset-locked.FirstOffset) + 1
			}
		}
	}
	return counts
}

// advance counts a request that was answered. It returns false if the session was reset
// meanwhile. ShareSource.mu is held.
func (sess *session) advance(sentEpoch int32) bool {
	if sess.epoch != sentEpoch {
		return false
	}

	// After the largest epoch comes 1, because 0 would start a new session.
	if sess.epoch == math.MaxInt32 {
		sess.epoch = 0
	}
	sess.epoch++
	return true
}

// restart resets the session after a failed request, and returns err. ShareSource.mu is held.
func (sess *session) restart(err error) error {
	s := sess.source

	// It is no outage if Close has cancelled the request, or if the broker only wants a new session.
	byOutage := s.requestCtx.Err() == nil && !sessionOver(err)
	for _, d := range s.unsettled {
		if byOutage && d.session == sess {
			d.lostByOutage = true
		}
	}

	sess.reset(fmt.Errorf("%w: the share session with broker %d ended: %w", broker.ErrLost, sess.broker, err))
	if byOutage {
		s.noteRequestError(err, "share group %q, broker %d", s.config.Group, sess.broker)
	}
	return err
}

// sessionOver reports whether the broker only asks for a new session.
func sessionOver(err error) bool {
	return errors.Is(err, kerr.ShareSessionNotFound) || errors.Is(err, kerr.InvalidShareSessionEpoch)
}

// reset ends the session. Its deliveries are lost, and its waiting acknowledgements fail with err.
// The next fetch starts a new session. ShareSource.mu is held.
func (sess *session) reset(err error) {
	sess.epoch = 0
	sess.fetching = map[topicIDPartition]string{}

	for _, d := range sess.source.unsettled {
		if d.session == sess {
			d.lose()
		}
	}

	for _, a := range sess.acks {
		a.resolve(err)
	}
	sess.acks = nil
}

// handleFetch makes deliveries of the records of a fetch. If partitions have failed, it returns
// the error of the last one. ShareSource.mu is held.
func (sess *session) handleFetch(answer *kmsg.ShareFetchResponse) error {
	s := sess.source
	now := time.Now()

	var lastErr error
	for _, t := range answer.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			at := topicIDPartition{t.TopicID, p.Partition}
			topicName, inSession := sess.fetching[at]
			if !inSession {
				continue
			}

			err := withMessage(p.ErrorCode, p.ErrorMessage)
			if err == nil && len(p.AcquiredRecords) > 0 {
				err = sess.deliverAcquired(at, topicName, p, now)
			}
			if err == nil {
				continue
			}
			lastErr = err

			// After any error, run has the leaders and topics read again. That handles these two.
			if !leaderChanged(err) && !topicChanged(err) {
				s.noteRequestError(err, "fetching from %s", topicPartition{topicName, p.Partition})
			}
		}
	}

	signal(s.arrived)
	return lastErr
}

// leaderChanged reports whether a partition has another leader.
func leaderChanged(err error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch) || errors.Is(err, kerr.LeaderNotAvailable)
}

// deliverAcquired makes deliveries of the records that the broker has locked for this member.
// ShareSource.mu is held.
func (sess *session) deliverAcquired(at topicIDPartition, topicName string, p *kmsg.ShareFetchResponseTopicPartition, now time.Time) error {
	records, err := decodeShared(topicName, p, decompressorOf(sess.source.client))

	// The broker sends whole batches. They may also have records that are not locked for us.
	byOffset := make(map[int64]*kgo.Record, len(records))
	for _, r := range records {
		byOffset[r.Offset] = r
	}

	slices.SortFunc(p.AcquiredRecords, func(a, b kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	for _, locked := range p.AcquiredRecords {
		for offset := locked.FirstOffset; offset <= locked.LastOffset; offset++ {
			record := byOffset[offset]
			switch {
			case record != nil:
				sess.newDelivery(at, detach(record), int(locked.DeliveryCount), now)
			case err == nil:
				// The record was compacted away, or is the end of a transaction.
				sess.ackGapAt(at, topicName, offset)
			}
		}
	}

	// Records that can't be decoded are no gap, and stay locked until the lock ends. The broker
	// then delivers them to other members, too, and finally gives them up.
	return err
}

// decodeShared returns the records of a share fetch. With an error, it returns those before the
// batch that has failed.
func decodeShared(topicName string, p *kmsg.ShareFetchResponseTopicPartition, d kgo.Decompressor) ([]*kgo.Record, error) {
	// The client library decodes only the answer of an ordinary fetch, so the batches are put
	// into one.
	ordinary := kmsg.NewFetchResponseTopicPartition()
	ordinary.Partition = p.Partition
	ordinary.RecordBatches = p.Records

	options := kgo.ProcessFetchPartitionOpts{Topic: topicName, Partition: p.Partition}
	decoded, _ := kgo.ProcessFetchPartition(options, &ordinary, d, nil)
	return decoded.Records, decoded.Err
}

// close sends the remaining acknowledgements, gives back the unsettled messages, and ends
// the session. run has ended.
func (sess *session) close(ctx context.Context) error {
	// This fetch brings the busy partitions back into the session; see session.looked. If it
	// fails, the locks run out by themselves.
	if sess.looked {
		_ = sess.fetch(0)
	}

	s := sess.source
	s.mu.Lock()
	acks := sess.acks
	sess.acks = nil
	started := sess.epoch > 0
	s.mu.Unlock()
	if !started {
		return nil // it has no messages
	}

	// The second request ends the session. The broker then releases the unsettled messages.
	err := sess.acknowledge(ctx, acks, false)
	if err == nil {
		err = sess.acknowledge(ctx, nil, true)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	sess.reset(fmt.Errorf("%w: the source was closed", broker.ErrLost))

	if err != nil && (isOutage(err) || sessionOver(err)) {
		return nil // the broker releases the messages by itself
	}
	return problem(err, "share group %q: ending the session with broker %d", s.config.Group, sess.broker)
}
