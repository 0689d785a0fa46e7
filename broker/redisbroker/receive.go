package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A blockingRead waits for one entry. It goes on when the context of its Receive ends, and a later
// Receive takes its result. Otherwise an entry that arrives just then would wait for a lease.
type blockingRead struct {
	done chan struct{} // closed when the other fields are set

	deliveries []*delivery // at most one
	err        error
}

// fetch waits for the next deliveries. It may return deliveries together with an error. The caller
// holds s.receiving.
func (s *Source) fetch(ctx context.Context, limit int) ([]*delivery, error) {
	// If an entry that was given back is due, claim it without waiting for the interval.
	select {
	case <-s.wake:
		s.nextClaim = time.Time{}
	default:
	}

	// While a blocking read runs, it gets the next new entry. Another read could overtake it.
	readNew := s.blockingRead == nil

	for {
		deliveries, err := s.fetchReady(ctx, limit, readNew)
		if len(deliveries) > 0 || err != nil {
			return deliveries, err
		}

		// There was no entry, but the server has refused nothing. The source is idle, so it has
		// time to clean up.
		s.hasRead = true
		s.removeConsumers(ctx)

		if s.blockingRead == nil {
			if err := s.startBlockingRead(ctx); err != nil {
				return nil, err
			}
		}
		readNew = false

		if err := s.waitForEntries(ctx); err != nil {
			return nil, err
		}
	}
}

// fetchReady returns the deliveries that need no waiting: that of a finished blocking read, then
// claimed entries, then new entries. If a blocking read has finished, its result replaces readNew.
func (s *Source) fetchReady(ctx context.Context, limit int, readNew bool) ([]*delivery, error) {
	var deliveries []*delivery

	if s.blockingRead != nil && isClosed(s.blockingRead.done) {
		var err error
		deliveries, err = s.finishBlockingRead()
		unblocked := codeOf(err) == codeUnblocked
		if err != nil && !unblocked {
			return deliveries, err
		}

		// More entries may follow the one that has arrived. If the server has ended the blocking
		// read instead, another read returns the reason.
		readNew = len(deliveries) > 0 || unblocked
	}

	room := broker.ReceiveBytes - sizeOf(deliveries)
	moreFit := room > 0 && len(deliveries) < limit
	if moreFit && !time.Now().Before(s.nextClaim) {
		claimed, err := s.claim(ctx, limit-len(deliveries), room)
		deliveries = append(deliveries, claimed...)
		if err != nil {
			return deliveries, err
		}
	}

	room = broker.ReceiveBytes - sizeOf(deliveries)
	moreFit = room > 0 && len(deliveries) < limit
	if moreFit && readNew {
		entries, err := s.read(ctx, limit-len(deliveries), room)
		return append(deliveries, s.newDeliveries(entries)...), err
	}
	return deliveries, nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// sizeOf returns the bytes of the deliveries' fields, as the scripts count them.
func sizeOf(deliveries []*delivery) (size int) {
	for _, d := range deliveries {
		for _, text := range d.entry.fields {
			size += len(text)
		}
	}
	return size
}

// waitForEntries waits until the blocking read ends, or until it is time to claim entries.
func (s *Source) waitForEntries(ctx context.Context) error {
	timer := time.NewTimer(time.Until(s.nextClaim))
	defer timer.Stop()

	select {
	case <-s.blockingRead.done:
	case <-timer.C:
	case <-s.wake:
		s.nextClaim = time.Time{}
	case <-ctx.Done():
		return ctx.Err()
	case <-s.ctx.Done():
		return broker.ErrClosed
	}
	return nil
}

// claimInterval returns how often a source looks for entries to claim. A blocking read
// lasts as long, so it must be shorter than the client's timeout.
func (s *Source) claimInterval() time.Duration {
	every := min(s.config.Lease/4, maxBlock)
	if timeout := readTimeout(s.client); timeout > 0 {
		every = min(every, timeout/2)
	}
	return max(every, time.Millisecond)
}

// startBlockingRead starts a read for one new entry.
func (s *Source) startBlockingRead(ctx context.Context) error {
	// A script can't block, so the check for a gap is a step of its own here. A loss that is not
	// stored yet must be stored before a read moves the group past it.
	if !time.Now().Before(s.nextLossLook) || s.losses.Pending() {
		if err := s.lookForLoss(ctx); err != nil {
			return err
		}
	}

	read := &blockingRead{done: make(chan struct{})}
	s.blockingRead = read
	go func() {
		defer close(read.done)
		entries, err := s.readOne(s.ctx, s.claimInterval())
		read.deliveries = s.newDeliveries(entries)
		read.err = err
	}()
	return nil
}

// finishBlockingRead returns the result of the blocking read, which has ended. It leaves
// out an entry that has waited here for longer than its lease.
func (s *Source) finishBlockingRead() ([]*delivery, error) {
	read := s.blockingRead
	s.blockingRead = nil

	isLost := func(d *delivery) bool { return isClosed(d.Lost()) }
	return slices.DeleteFunc(read.deliveries, isLost), read.err
}

// read reads new entries, at most limit, until they have room bytes. It doesn't wait.
func (s *Source) read(ctx context.Context, limit, room int) ([]entry, error) {
	reply, err := s.script(ctx, readScript, s.consumer, limit, room, "stop at a gap")
	if err != nil {
		return nil, err
	}

	// At a possible gap the script reads nothing, and returns a text instead of a list.
	if _, stopped := reply.(string); stopped {
		return s.readPastGap(ctx, limit, room)
	}
	return parseEntries(reply)
}

// readOne waits for a new entry, at most for block.
func (s *Source) readOne(ctx context.Context, block time.Duration) ([]entry, error) {
	// BLOCK 0 would wait for ever.
	reply, err := call(ctx, s.client, "XREADGROUP", "GROUP", s.config.Group, s.consumer, "COUNT", 1,
		"BLOCK", max(block.Milliseconds(), 1), "STREAMS", s.config.Stream, ">")
	if err != nil || reply == nil {
		return nil, err
	}

	// Version 3 of the protocol has a map from each stream's name to its entries.
	if streams, ok := reply.(map[any]any); ok {
		return parseEntries(streams[s.config.Stream])
	}

	// Version 2 has a list of streams, each with its name and its entries.
	streams, err := list(reply)
	if err != nil {
		return nil, err
	}
	if len(streams) != 1 {
		return nil, fmt.Errorf("%w: %d streams, want one", errReply, len(streams))
	}

	stream, err := list(streams[0])
	if err != nil {
		return nil, err
	}
	if len(stream) != 2 {
		return nil, fmt.Errorf("%w: a stream of %d parts, want name and entries", errReply, len(stream))
	}
	return parseEntries(stream[1])
}

// newDeliveries makes the first delivery of each new entry.
func (s *Source) newDeliveries(entries []entry) []*delivery {
	deliveries := make([]*delivery, 0, len(entries))
	for _, e := range entries {
		deliveries = append(deliveries, s.newDelivery(e, 1))
	}
	return deliveries
}

// claim takes entries that were not settled or extended for a lease, at most limit, until
// they have room bytes.
func (s *Source) claim(ctx context.Context, limit, room int) ([]*delivery, error) {
	// A trimmed entry looks idle even while this source has it, because no script changes it. So
	// the script must skip these entries, and look at as many more.
	s.mu.Lock()
	lookAt := limit + len(s.trimmedIDs)
	args := []any{s.consumer, s.config.Lease.Milliseconds(), lookAt, limit, room}
	for id := range s.trimmedIDs {
		args = append(args, id)
	}
	s.mu.Unlock()

	reply, err := s.script(ctx, claimScript, args...)
	if err != nil {
		return nil, err
	}
	claimed, err := list(reply)
	if err != nil {
		return nil, err
	}

	deliveries := make([]*delivery, 0, len(claimed))
	for _, item := range claimed {
		d, err := s.newClaimedDelivery(item)
		if err != nil {
			return deliveries, err
		}
		deliveries = append(deliveries, d)
	}

	// If the script has stopped at a limit, more entries may be due, and the next call claims again.
	claimedAll := len(deliveries) < limit && sizeOf(deliveries) < room
	if claimedAll {
		s.nextClaim = time.Now().Add(s.claimInterval())
	}
	return deliveries, nil
}

// newClaimedDelivery makes a delivery of an item that claimScript returned: an entry's ID, its
// count of deliveries, and its fields.
func (s *Source) newClaimedDelivery(item any) (*delivery, error) {
	parts, err := list(item)
	if err != nil {
		return nil, err
	}
	if len(parts) < 2 {
		return nil, fmt.Errorf("%w: a claimed entry of %d parts", errReply, len(parts))
	}

	id, ok := parts[0].(string)
	if !ok {
		return nil, fmt.Errorf("%w: %T, want an id", errReply, parts[0])
	}
	count, err := number(parts[1])
	if err != nil {
		return nil, err
	}

	isTrimmed := len(parts) == 2
	if isTrimmed {
		s.config.Logger.Error("an entry was trimmed from the stream before it was acknowledged: its message is lost;"+
			" trim to a larger MAXLEN or an older MINID, or consume faster",
			"stream", s.config.Stream, "group", s.config.Group, "id", id, "deliveries", count)
		return s.newTrimmedDelivery(id, count), nil
	}

	fields, err := parseFields(parts[2])
	if err != nil {
		return nil, err
	}
	return s.newDelivery(entry{id, fields}, count), nil
}

// cleanupInterval returns how often removeConsumers looks for idle consumers.
func (s *Source) cleanupInterval() time.Duration {
	return min(max(s.config.RemoveConsumers/4, 100*time.Millisecond), time.Minute)
}

// removeConsumers removes the consumers of processes that have died. If that fails, it only
// logs the error, because an idle consumer does no harm.
func (s *Source) removeConsumers(ctx context.Context) {
	if time.Now().Before(s.nextCleanup) {
		return
	}
	s.nextCleanup = time.Now().Add(s.cleanupInterval())

	idle := max(s.config.RemoveConsumers, s.config.Lease)
	_, err := s.script(ctx, removeScript, consumerPrefix, idle.Milliseconds(), s.consumer)

	// Receive reports an outage or a missing group itself.
	isRefused := err != nil && !errors.Is(err, context.Canceled) && !isUnreachable(classify(err))
	if isRefused {
		s.config.Logger.Warn("idle consumers can't be removed from the group", "stream", s.config.Stream, "group", s.config.Group, "error", err)
	}
}

// isUnreachable reports whether the server, the client or the group is not available.
func isUnreachable(err error) bool {
	return errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrClosed) || errors.Is(err, ErrNoGroup)
}
