package natsbroker

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/adapter"
)

// monitorInterval is how often a source that receives reads the state of its stream
// and consumer. It skips a reading if Positions, which the worker calls, has just done
// the same.
const monitorInterval = 2 * time.Second

// A monitor compares each snapshot with the previous one, to find messages that the
// stream removed before the consumer got them, and changes of the consumer.
type monitor struct {
	start     sync.Once   // runs with the first Receive
	unencoded atomic.Bool // a message has come that needs SourceConfig.Verbatim
	losses    adapter.Losses
	backlog   adapter.Backlog
	bookmark  atomic.Pointer[bookmark] // of the last snapshot whose losses are noted

	// Receive records facts about the deliveries since the last snapshot here. firstWithBacklog
	// is the number of the first delivery for which the server said that more messages were
	// waiting; 0 means none.
	redeliveries     redeliveries
	firstWithBacklog atomic.Uint64

	mu           sync.Mutex // held while a snapshot is read and compared
	last         snapshot
	takenAt      time.Time // when last was read
	startSeq     uint64    // the stream's last sequence in the first snapshot of this consumer
	lookedBack   bool      // detectEarlierLoss has run
	possibleLoss possibleLoss
}

// A possibleLoss can't be decided yet. It is a loss if messages were waiting when the
// server sent one of the deliveries up to lastDelivery. The server counts deliveries
// that may not have arrived here yet.
type possibleLoss struct {
	Loss
	lastDelivery uint64
}

// refresh reads a new snapshot, and handles the changes since the last one.
//
// It returns only when the losses are stored. Otherwise the worker could store a position after a
// loss, and a kill would then hide that loss.
func (s *Source) refresh(ctx context.Context) (snapshot, error) {
	ctx, cancel := withPatience(ctx, s.nc, callTimeout)
	defer cancel()
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()

	previous := s.monitor.last
	read := func(ctx context.Context) (snapshot, error) { return s.nextSnapshot(ctx, previous) }
	var now snapshot
	var err error
	if previous.consumerIsReplicated() {
		now, err = readAcrossElection(ctx, read)
	} else {
		now, err = read(ctx)
	}
	if err != nil {
		// In a cluster, the stream's server can restart while the connection stays.
		if errors.Is(err, broker.ErrOutage) {
			s.end.doubt()
		}
		return snapshot{}, s.explainDeleted(err)
	}
	s.end.noteSnapshot(previous, now)
	s.monitor.last = now
	s.monitor.takenAt = time.Now()

	s.followStream(previous.created(), now)

	// A consumer that was deleted and created again restarts its count of deliveries. Its snapshot is
	// treated like the first one.
	isNewConsumer := !previous.consumer.Created.Equal(now.consumer.Created)
	if isNewConsumer {
		s.loseRun(errConsumerDeleted)
		s.monitor.redeliveries.reset()
		s.monitor.startSeq = now.stream.State.LastSeq
		s.monitor.possibleLoss = possibleLoss{}
		s.run.deliveredBefore.Store(0)
		previous = snapshot{}
	}

	s.updateLeaseTimes(now.consumer.Config)

	if s.canCompare(previous, now) {
		s.detectLoss(previous, now)
	}
	s.monitor.bookmark.Store(bookmarkOf(now))
	return now, s.monitor.losses.Flush(ctx)
}

// nextSnapshot reads the snapshot that follows previous.
func (s *Source) nextSnapshot(ctx context.Context, previous snapshot) (snapshot, error) {
	// A user who may not read the stream's state would wait for it in vain each time.
	if previous.streamUnknown() {
		return readConsumer(ctx, s.js, s.config, previous.stream)
	}

	now, err := readSnapshot(ctx, s.js, s.config)
	if err != nil {
		return snapshot{}, err
	}

	// The stream has changed between the two readings if the consumer is ahead of it. If the
	// stream can't be read again, a loss may be missed.
	consumerIsAhead := !now.streamUnknown() && now.consumer.Delivered.Stream > now.stream.State.LastSeq
	if consumerIsAhead && !takesWholeStream(now) {
		if again, err := s.js.Stream(ctx, s.config.Stream); err == nil {
			now.laterFirstSeq = again.CachedInfo().State.FirstSeq
		}
	}
	return now, nil
}

// canCompare reports whether the counts of deliveries in two snapshots can show a loss. They can't
// if an unknown reset lies between them.
func (s *Source) canCompare(previous, now snapshot) bool {
	switch {
	case previous.consumer == nil:
		return true // findLoss has its own rule for the first snapshot
	case now.consumer.Delivered.Consumer < previous.consumer.Delivered.Consumer:
		return false
	case !s.config.SingleActive:
		return true
	}

	// Only the owner of the pin knows of all resets.
	p := s.heldPin()
	wasOwner := p != nil && previous.pinID() == p.id && now.pinID() == p.id
	return wasOwner || bookmarkOf(previous).overrunWithoutDelivery(now)
}

// detectLoss reports the messages that were lost between two snapshots. s.monitor.mu
// is held.
func (s *Source) detectLoss(previous, now snapshot) {
	if now.streamUnknown() {
		return
	}

	// A new value of a subject replaces one old value at most, so that never shrinks a stream.
	shrunk := previous.stream != nil && now.stream.State.Msgs < previous.stream.State.Msgs

	backlogAt := s.monitor.firstWithBacklog.Swap(0)
	hadBacklog := backlogAt > 0

	// The deliveries that have arrived since the previous snapshot can decide its possible loss.
	possible := s.monitor.possibleLoss
	if possible.Messages > 0 && hadBacklog {
		s.monitor.possibleLoss = possibleLoss{}
		if backlogAt <= possible.lastDelivery {
			s.reportLoss(possible.Loss, now, shrunk)
		}
	}

	if loss := s.findLoss(previous, now, hadBacklog); loss.Messages > 0 {
		s.reportLoss(loss, now, shrunk)
	}
}

// startMonitor reports what was lost before this source began, and starts runMonitor.
func (s *Source) startMonitor() {
	s.watchDeletions()

	s.monitor.mu.Lock()
	s.detectEarlierLoss()
	s.monitor.mu.Unlock()

	s.goroutines.Go(s.runMonitor)
}

// detectEarlierLoss reports the gap ahead of the consumer, once. s.monitor.mu is held.
func (s *Source) detectEarlierLoss() {
	if !s.monitor.lookedBack {
		s.monitor.lookedBack = true
		s.detectLoss(snapshot{}, s.monitor.last)
	}
}

// runMonitor reads a snapshot every monitorInterval until the source is closed.
func (s *Source) runMonitor() {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()

	for {
		s.monitor.mu.Lock()
		due := time.Since(s.monitor.takenAt) > monitorInterval/2
		s.monitor.mu.Unlock()

		// An error is not passed on, because Receive reports an outage.
		if due && s.nc.IsConnected() {
			_, err := s.refresh(s.ctx)
			if errors.Is(err, context.DeadlineExceeded) {
				restoreAnswers(s.ctx, s.nc, s.config.consumerAPI(s.js, "INFO"))
			}
		}

		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return
		}
	}
}

// watchDeletions loses all deliveries as soon as the consumer is deleted, alone or
// with its stream. An acknowledgement names stream, consumer and sequence. If the stream
// was created again, it would settle the new message with the same sequence.
func (s *Source) watchDeletions() {
	subjects := []string{
		"$JS.EVENT.ADVISORY.STREAM.DELETED." + s.config.Stream,
		"$JS.EVENT.ADVISORY.CONSUMER.DELETED." + s.config.Stream + "." + s.config.Durable,
	}

	// Without these subscriptions, as for a user who lacks the right, the source relies on its
	// snapshots.
	for _, subject := range subjects {
		sub, err := s.nc.Subscribe(subject, func(*nats.Msg) { s.loseRun(errConsumerDeleted) })
		if err == nil {
			context.AfterFunc(s.ctx, func() { _ = sub.Unsubscribe() })
		}
	}
}

// updateLeaseTimes uses the consumer's current AckWait for new leases, and its PinnedTTL for the pin.
func (s *Source) updateLeaseTimes(c jetstream.ConsumerConfig) {
	previous := time.Duration(s.ackWait.Swap(int64(c.AckWait)))

	// PinnedTTL is 0 if somebody has changed the consumer into one without a pin.
	if s.config.SingleActive {
		s.pinTTL.Store(int64(cmp.Or(c.PinnedTTL, c.AckWait)))
		return
	}

	if c.AckWait < previous {
		s.config.Logger.Warn("the consumer's AckWait was shortened: restart its workers, because they still extend their leases at the old interval",
			"stream", s.config.Stream, "consumer", s.config.Durable, "was", previous, "is", c.AckWait)
	}
}

// redeliveries has the numbers of those deliveries since the last snapshot that were
// not the first of their message.
type redeliveries struct {
	mu      sync.Mutex
	numbers []uint64
}

// maxRedeliveries limits the numbers that are kept. Beyond it, a reported loss is too
// small.
const maxRedeliveries = 10_000

func (r *redeliveries) add(number uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.numbers) < maxRedeliveries {
		r.numbers = append(r.numbers, number)
	}
}

func (r *redeliveries) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.numbers = nil
}

// take returns how many redeliveries had a number above after, up to upTo. It forgets
// all numbers up to upTo.
func (r *redeliveries) take(after, upTo uint64) (n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var later []uint64
	for _, number := range r.numbers {
		switch {
		case number > upTo:
			later = append(later, number)
		case number > after:
			n++
		}
	}
	r.numbers = later
	return n
}
