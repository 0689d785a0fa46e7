package natsbroker

import (
	"context"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
)

// A bookmark finds a loss that no running source has seen. A purge moves the consumer past the
// removed messages, and so does the next delivery. Afterwards only this shows the loss: the
// consumer has passed more sequences than it has had deliveries.
type bookmark struct {
	created    int64  // of the consumer, in Unix microseconds; 0: it also passes messages of other subjects
	next       uint64 // the consumer's next message is not before this sequence
	deliveries uint64
	holes      uint64 // sequences within the stream that have no message
}

const bookmarkFormat = "nats %d %d %d %d"

func bookmarkOf(now snapshot) *bookmark {
	if now.streamUnknown() || !takesWholeStream(now) {
		return &bookmark{}
	}
	state, delivered := now.stream.State, now.consumer.Delivered
	return &bookmark{
		created: now.consumer.Created.UnixMicro(), next: max(delivered.Stream+1, state.FirstSeq),
		deliveries: delivered.Consumer, holes: uint64(max(state.NumDeleted, 0)),
	}
}

// lossUntil returns the loss since the bookmark. The losses before the position saved are
// stored already. Redeliveries make the result too small, never too large.
func (b bookmark) lossUntil(now snapshot, saved uint64) Loss {
	later := bookmarkOf(now)
	if b.created == 0 || b.created != later.created || later.deliveries < b.deliveries {
		return Loss{}
	}

	l := Loss{From: max(b.next, saved), To: now.stream.State.FirstSeq}
	passed := subtract(later.next, b.next)
	l.Messages = min(subtract(passed, later.deliveries-b.deliveries+b.holes), subtract(l.To, l.From))
	return l
}

// purgedUntil reports whether the consumer has moved on without a delivery. Only a purge does that.
func (b bookmark) purgedUntil(now snapshot) bool {
	delivered := now.consumer.Delivered
	return delivered.Consumer == b.deliveries && delivered.Stream >= b.next
}

// overrunWithoutDelivery reports whether a purge or a limit has removed the consumer's next message,
// while nothing was delivered. A reset can't explain that, although it erases the count of deliveries.
func (b bookmark) overrunWithoutDelivery(now snapshot) bool {
	keepsAcknowledged := now.stream.Config.Retention == jetstream.LimitsPolicy
	sameCount := b.created != 0 && now.consumer.Delivered.Consumer == b.deliveries
	return keepsAcknowledged && sameCount && now.stream.State.FirstSeq > b.next
}

// WatchLosses is for the worker: see broker.LossWatch.
func (s *Source) WatchLosses(ctx context.Context, w broker.LossWatch) error {
	s.monitor.mu.Lock()
	defer s.monitor.mu.Unlock()
	now := s.monitor.last

	s.detectEarlierLoss()
	var b bookmark
	_, err := fmt.Sscanf(w.Bookmark, bookmarkFormat, &b.created, &b.next, &b.deliveries, &b.holes)
	resetMayExplain := s.config.SingleActive && !b.overrunWithoutDelivery(now)
	if err == nil && !resetMayExplain && !s.monitor.losses.Pending() {
		saved, _ := s.position(ctx, w.Positions, now) // without it the range is wider
		if l := b.lossUntil(now, saved); l.Messages > 0 {
			l.Stream = s.config.Stream
			l.Consumer = s.config.Durable
			s.reportLoss(l, now, b.purgedUntil(now))
		}
	}

	logOf := func(stream string) string { return w.Positions[createdKey(stream)] }
	s.monitor.backlog.Load(w, logOf)
	s.followStream(logOf(s.config.Stream), now)

	s.monitor.bookmark.Store(bookmarkOf(now))
	s.monitor.losses.Watch(w)
	return s.monitor.losses.Flush(ctx)
}

// LossBookmark is for the worker: see broker.LossWatch.
func (s *Source) LossBookmark(ctx context.Context) string {
	// The last snapshot is no evidence of a backlog: its messages may have been handled since.
	if s.nc.IsConnected() {
		ctx, cancel := context.WithTimeout(ctx, streamsTimeout)
		defer cancel()
		if now, err := s.refresh(ctx); err == nil {
			s.monitor.backlog.Note(now.waiting())
		}
	}

	b := s.monitor.bookmark.Load()
	if b == nil || s.monitor.losses.Pending() {
		return ""
	}
	return fmt.Sprintf(bookmarkFormat, b.created, b.next, b.deliveries, b.holes) + s.end.bookmark() + s.monitor.backlog.Bookmark()
}
