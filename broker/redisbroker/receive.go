package redisbroker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A blockingRead waits for one entry. It goes on when the context of its Receive ends,
// because an entry that arrives then would otherwise have to wait for a lease.
type blockingRead struct {
	done chan struct{}
	ds   []*delivery
	err  error
}

// fetch returns the next deliveries. s.receiving is locked.
func (s *Source) fetch(ctx context.Context, limit int) (ds []*delivery, err error) {
	select {
	case <-s.wake:
		s.nextClaim = time.Time{}
	default:
	}
	for readNew := s.blockingRead == nil; ; readNew = false {
		if s.blockingRead != nil {
			select {
			case <-s.blockingRead.done:
				ds, err = s.finishBlockingRead()
				unblocked := codeOf(err) == codeUnblocked // the read below returns the reason
				if err != nil && !unblocked {
					return ds, err
				}
				readNew = len(ds) > 0 || unblocked
			default:
			}
		}
		if room := broker.ReceiveBytes - sizeOf(ds); room > 0 && len(ds) < limit && !time.Now().Before(s.nextClaim) {
			claimed, err := s.claim(ctx, limit-len(ds), room)
			ds = append(ds, claimed...)
			if err != nil {
				return ds, err
			}
		}
		if room := broker.ReceiveBytes - sizeOf(ds); room > 0 && len(ds) < limit && readNew {
			read, err := s.read(ctx, limit-len(ds), room)
			ds = append(ds, s.newDeliveries(read)...)
			if err != nil {
				return ds, err
			}
		}
		if len(ds) > 0 {
			return ds, nil
		}
		s.hasRead = true // although there was no entry
		s.removeConsumers(ctx)
		if s.blockingRead == nil {
			if err := s.startBlockingRead(ctx); err != nil {
				return nil, err
			}
		}
		if err := s.waitForEntries(ctx); err != nil {
			return nil, err
		}
	}
}

// sizeOf returns the bytes of the deliveries' fields, as the scripts count them.
func sizeOf(ds []*delivery) (size int) {
	for _, d := range ds {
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
	if !time.Now().Before(s.nextLossLook) || s.losses.Pending() {
		if err := s.lookForLoss(ctx); err != nil {
			return err
		}
	}

	w := &blockingRead{done: make(chan struct{})}
	s.blockingRead = w
	go func() {
		defer close(w.done)
		entries, err := s.readOne(s.ctx, s.claimInterval())
		w.ds = s.newDeliveries(entries)
		w.err = err
	}()
	return nil
}

// finishBlockingRead returns the result of the blocking read, which has ended. It leaves
// out an entry that has waited here for longer than its lease.
func (s *Source) finishBlockingRead() ([]*delivery, error) {
	w := s.blockingRead
	s.blockingRead = nil
	return slices.DeleteFunc(w.ds, func(d *delivery) bool {
		select {
		case <-d.Lost():
			return true
		default:
			return false
		}
	}), w.err
}

// read reads new entries, at most limit, until they have room bytes. It doesn't wait.
func (s *Source) read(ctx context.Context, limit, room int) ([]entry, error) {
	v, err := s.script(ctx, readScript, s.consumer, limit, room, "stop at a gap")
	if _, stopped := v.(string); stopped && err == nil {
		return s.readPastGap(ctx, limit, room)
	}
	if err != nil {
		return nil, err
	}
	return parseEntries(v)
}

// readOne waits for a new entry, at most for block.
func (s *Source) readOne(ctx context.Context, block time.Duration) ([]entry, error) {
	v, err := call(ctx, s.client, "XREADGROUP", "GROUP", s.config.Group, s.consumer, "COUNT", 1,
		"BLOCK", max(block.Milliseconds(), 1), "STREAMS", s.config.Stream, ">")
	if err != nil || v == nil {
		return nil, err
	}
	if streams, ok := v.(map[any]any); ok { // RESP3
		return parseEntries(streams[s.config.Stream])
	}
	streams, err := list(v)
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

func (s *Source) newDeliveries(entries []entry) []*delivery {
	ds := make([]*delivery, 0, len(entries))
	for _, e := range entries {
		ds = append(ds, s.newDelivery(e, 1))
	}
	return ds
}

// claim takes entries that were not settled or extended for a lease, at most limit, until
// they have room bytes.
func (s *Source) claim(ctx context.Context, limit, room int) ([]*delivery, error) {
	s.mu.Lock()
	args := []any{s.consumer, s.config.Lease.Milliseconds(), limit + len(s.trimmedIDs), limit, room}
	for id := range s.trimmedIDs {
		args = append(args, id)
	}
	s.mu.Unlock()
	v, err := s.script(ctx, claimScript, args...)
	if err != nil {
		return nil, err
	}
	claimed, err := list(v)
	if err != nil {
		return nil, err
	}
	ds := make([]*delivery, 0, len(claimed))
	for _, c := range claimed {
		d, err := s.newClaimedDelivery(c)
		if err != nil {
			return ds, err
		}
		ds = append(ds, d)
	}
	if len(ds) < limit && sizeOf(ds) < room {
		s.nextClaim = time.Now().Add(s.claimInterval())
	}
	return ds, nil
}

// newClaimedDelivery makes a delivery of an entry that claimScript returned.
func (s *Source) newClaimedDelivery(v any) (*delivery, error) {
	parts, err := list(v)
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
	if len(parts) == 2 {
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
	if err != nil && !errors.Is(err, context.Canceled) && !isUnreachable(classify(err)) {
		s.config.Logger.Warn("idle consumers can't be removed from the group", "stream", s.config.Stream, "group", s.config.Group, "error", err)
	}
}

// isUnreachable reports whether the server, the client or the group is not available.
func isUnreachable(err error) bool {
	return errors.Is(err, broker.ErrOutage) || errors.Is(err, broker.ErrClosed) || errors.Is(err, ErrNoGroup)
}
