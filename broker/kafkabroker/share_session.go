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
// session, and a new session begins. The fields are guarded by ShareSource.mu, except
// the last two.
type session struct {
	source *ShareSource
	broker int32
	wake   chan struct{}

	assigned  map[topicIDPartition]string // partitions that this broker leads, with their topics' names
	acks      []*acknowledgement          // to be sent
	unsettled int                         // how many deliveries are unsettled
	epoch     int32                       // the number of the next request; 0 starts a session
	fetching  map[topicIDPartition]string // partitions that the broker fetches from in this session
	lookout   turns.Lookout[topicIDPartition]

	failures int // how many requests of run have failed in a row
	// looked says that the last fetch has left the busy partitions out. When a session ends, an
	// older broker may release only the messages of the session's partitions. So the next fetch
	// brings them back soon, even if it asks for no records.
	looked bool
}

func newSession(s *ShareSource, node int32) *session {
	return &session{source: s, broker: node, wake: make(chan struct{}, 1), fetching: map[topicIDPartition]string{}}
}

// run sends acknowledgements and fetches records until the source is closed.
func (sess *session) run() {
	for sess.source.ctx.Err() == nil {
		acks, records := sess.next()
		var err error
		switch {
		case len(acks) > 0:
			err = sess.acknowledge(sess.source.requestCtx, acks, false)
		case records > 0, sess.looked:
			err = sess.fetch(records)
		default:
			select {
			case <-sess.wake:
			case <-sess.source.ctx.Done():
			}
			continue
		}
		if err == nil {
			sess.failures = 0
			continue
		}
		sess.failures++
		signal(sess.source.leadersStale)
		select {
		case <-time.After(min(maxBackoff, heartbeatRetry<<min(sess.failures-1, 4))):
		case <-sess.source.ctx.Done():
		}
	}
}

// next returns the acknowledgements to send, or else how many records to fetch.
func (sess *session) next() (acks []*acknowledgement, records int) {
	s := sess.source
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(sess.acks) > 0 {
		acks, sess.acks = sess.acks, nil
		return acks, 0
	}
	bytes := 0
	for _, d := range s.ready {
		if !d.isLost {
			bytes += recordSize(d.record)
		}
	}
	if len(sess.assigned) == 0 || bytes >= broker.ReceiveBytes {
		return nil, 0
	}
	fetching := 0
	for _, other := range s.sessions {
		if len(other.assigned) > 0 {
			fetching++
		}
	}
	part := (s.demand + fetching - 1) / fetching // the sessions ask for equal parts
	records = max(0, min(part, s.demand-s.requested-len(s.ready)))
	s.requested += records
	return nil, records
}

// fetch asks the broker for records, at most the given number.
func (sess *session) fetch(records int) error {
	s := sess.source
	s.mu.Lock()
	request, listed := sess.fetchRequest(records)
	s.mu.Unlock()
	wait := time.Duration(request.MaxWaitMillis) * time.Millisecond
	ctx, cancel := context.WithTimeout(s.requestCtx, wait+shareTimeout)
	defer cancel()
	response, err := s.client.Broker(int(sess.broker)).Request(ctx, request)
	answer, ok := response.(*kmsg.ShareFetchResponse)
	if err == nil && !ok {
		err = fmt.Errorf("the broker answered a fetch with %T", response)
	}
	if err == nil {
		err = withMessage(answer.ErrorCode, answer.ErrorMessage)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requested -= records
	for _, other := range s.sessions {
		signal(other.wake) // this fetch may have returned fewer records, so others can ask for more
	}
	if err != nil {
		return sess.restart(err)
	}
	s.clearOutage()
	if !sess.advance(request.ShareSessionEpoch) {
		return nil // the session was reset meanwhile, and the broker delivers the records again
	}
	sess.fetching = listed
	if records > 0 {
		sess.lookout.Fetched(countAcquired(answer), sess.looked)
	}
	return sess.handleFetch(answer)
}

// fetchRequest returns a request, and the partitions that the broker will fetch from after
// it. ShareSource.mu is held.
func (sess *session) fetchRequest(records int) (*kmsg.ShareFetchRequest, map[topicIDPartition]string) {
	s := sess.source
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
	request.MinBytes, request.MaxBytes = 1, int32(s.config.FetchBytes)
	request.MaxRecords, request.BatchSize = int32(records), int32(records)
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
// ShareSource.mu is held.
func (sess *session) listChanges(request *kmsg.ShareFetchRequest, wanted map[topicIDPartition]string) {
	byTopic := map[kadm.TopicID][]kmsg.ShareFetchRequestTopicPartition{}
	for p := range wanted {
		if _, has := sess.fetching[p]; !has || sess.epoch == 0 {
			partition := kmsg.NewShareFetchRequestTopicPartition()
			partition.Partition = p.number
			partition.PartitionMaxBytes = request.MaxBytes
			byTopic[p.topic] = append(byTopic[p.topic], partition)
		}
	}
	for id, partitions := range byTopic {
		topic := kmsg.NewShareFetchRequestTopic()
		topic.TopicID = id
		topic.Partitions = partitions
		request.Topics = append(request.Topics, topic)
	}
	gone := map[kadm.TopicID][]int32{}
	for p := range sess.fetching {
		if _, stays := wanted[p]; !stays && sess.epoch > 0 {
			gone[p.topic] = append(gone[p.topic], p.number)
		}
	}
	for id, partitions := range gone {
		topic := kmsg.NewShareFetchRequestForgottenTopicsData()
		topic.TopicID = id
		topic.Partitions = partitions
		request.ForgottenTopicsData = append(request.ForgottenTopicsData, topic)
	}
}

// countAcquired returns how many records a fetch has locked in each partition.
func countAcquired(answer *kmsg.ShareFetchResponse) map[topicIDPartition]int {
	counts := map[topicIDPartition]int{}
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			for _, run := range p.AcquiredRecords {
				counts[topicIDPartition{t.TopicID, p.Partition}] += int(run.LastOffset-run.FirstOffset) + 1
			}
		}
	}
	return counts
}

// advance counts a request that was answered. It returns false if the session was reset
// meanwhile. ShareSource.mu is held.
func (sess *session) advance(sent int32) bool {
	if sess.epoch != sent {
		return false
	}
	if sess.epoch == math.MaxInt32 {
		sess.epoch = 0
	}
	sess.epoch++
	return true
}

// restart resets the session after a failed request. ShareSource.mu is held.
func (sess *session) restart(err error) error {
	s := sess.source
	byOutage := s.requestCtx.Err() == nil && !sessionOver(err)
	for _, d := range s.unsettled {
		d.lostByOutage = d.lostByOutage || (byOutage && d.session == sess)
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

// reset ends the session. Its deliveries are lost, and its acknowledgements fail with err.
// ShareSource.mu is held.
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

// handleFetch makes deliveries of the records of a fetch. ShareSource.mu is held.
func (sess *session) handleFetch(answer *kmsg.ShareFetchResponse) error {
	s := sess.source
	now := time.Now()
	var failed error
	for _, t := range answer.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			at := topicIDPartition{t.TopicID, p.Partition}
			name, ours := sess.fetching[at]
			if !ours {
				continue
			}
			err := withMessage(p.ErrorCode, p.ErrorMessage)
			if err == nil && len(p.AcquiredRecords) > 0 {
				err = sess.acquired(at, name, p, now)
			}
			if err != nil {
				failed = err
				if !leaderChanged(err) && !topicChanged(err) { // run has the leaders and topics read again
					s.noteRequestError(err, "fetching from %s", topicPartition{name, p.Partition})
				}
			}
		}
	}
	signal(s.arrived)
	return failed
}

// leaderChanged reports whether a partition has another leader.
func leaderChanged(err error) bool {
	return errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.FencedLeaderEpoch) || errors.Is(err, kerr.LeaderNotAvailable)
}

// acquired makes deliveries of the records that the broker has locked for this member. For
// offsets without a record it acknowledges a gap: they were compacted away, or are ends of
// transactions.
func (sess *session) acquired(at topicIDPartition, name string, p *kmsg.ShareFetchResponseTopicPartition, now time.Time) error {
	raw := kmsg.NewFetchResponseTopicPartition()
	raw.Partition = p.Partition
	raw.RecordBatches = p.Records
	decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: name, Partition: p.Partition}, &raw, kgo.DefaultDecompressor(), nil)
	byOffset := make(map[int64]*kgo.Record, len(decoded.Records))
	for _, r := range decoded.Records {
		byOffset[r.Offset] = r
	}
	slices.SortFunc(p.AcquiredRecords, func(a, b kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	for _, run := range p.AcquiredRecords {
		for offset := run.FirstOffset; offset <= run.LastOffset; offset++ {
			switch r := byOffset[offset]; {
			case r != nil:
				sess.newDelivery(at, detach(r), int(run.DeliveryCount), now)
			case decoded.Err == nil:
				sess.ackGapAt(at, name, offset)
			}
		}
	}
	// Records that can't be decoded stay locked until the lock ends. The broker then
	// delivers them to other members, too, and finally gives them up.
	return decoded.Err
}

// close sends the remaining acknowledgements, gives back the unsettled messages, and ends
// the session. run has ended.
func (sess *session) close(ctx context.Context) error {
	if sess.looked {
		_ = sess.fetch(0) // after a failure, the locks run out by themselves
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
	err := sess.acknowledge(ctx, acks, false)
	if err == nil {
		err = sess.acknowledge(ctx, nil, true) // the broker releases the unsettled messages
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	sess.reset(fmt.Errorf("%w: the source was closed", broker.ErrLost))
	if err != nil && (isOutage(err) || sessionOver(err)) {
		return nil // the broker releases the messages by itself
	}
	return problem(err, "share group %q: ending the session with broker %d", s.config.Group, sess.broker)
}
