package redisbroker

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A read moves the group past removed entries without a trace. So the source looks for a gap
// before it reads: readScript does that in the same step, and startBlockingRead just before
// its read.

// A bookmark is the last moment at which it was known how many entries the group had passed: no
// entry was missing ahead of it, or a loss was reported. IDs don't tell how many entries were
// between two of them, and the server's count of read entries can be unknown or too low.
type bookmark struct {
	delivered entryID // the last entry that the group had read
	read      int64   // how many entries the group had passed
	uncounted int64   // by how much the server's count was too low
}

const bookmarkFormat = "redis %d-%d %d %d"

// isAt reports whether the group has not moved since the bookmark. b may be nil.
func (p progress) isAt(b *bookmark) bool { return b != nil && b.delivered == p.delivered }

// passed returns how many entries the group has passed, or -1. b may be nil.
func (p progress) passed(b *bookmark) int64 {
	switch {
	case p.isAt(b):
		return b.read
	case b != nil && p.read >= 0:
		return p.read + b.uncounted
	}
	return p.read
}

// doubt returns a sentence for the end of a loss that only the server's count shows, or "".
func (p progress) doubt() string {
	if p.length == 0 || p.delivered.before(p.deleted) {
		return ""
	}
	return ". Only the server's count of read entries shows that, and Redis 7.0 counts too few after a restart or a failover. There, nothing is lost if the stream was trimmed exactly up to the group's position"
}

// unread reports whether entries were removed ahead of the group. to is the ID at which that gap
// ends. b may be nil.
func (p progress) unread(b *bookmark) (to entryID, lost bool) {
	// A group that has read nothing may be younger than the trimming. Only a bookmark shows that it
	// was there before.
	hasReadNothing := p.delivered == (entryID{})
	if hasReadNothing && !p.isAt(b) {
		return entryID{}, false
	}

	// An empty stream has lost every entry that the group has not read.
	if p.length == 0 {
		return p.last.next(), p.delivered.before(p.last)
	}

	// XDEL has removed an unread entry, and the stream has older ones.
	deletedAhead := p.delivered.before(p.deleted)
	if deletedAhead && p.first.before(p.deleted) {
		return p.deleted.next(), true
	}

	// IDs are not consecutive, so a stream that begins after the group's position proves no loss.
	// XDEL or the counts must show it too.
	beginsLater := p.delivered.next().before(p.first)
	passed := p.passed(b)
	hasTooFew := passed >= 0 && p.added-passed > p.length
	return p.first, beginsLater && (hasTooFew || deletedAhead)
}

func (s *Source) newLoss(from, to entryID) broker.Loss {
	return broker.Loss{Partition: s.config.Stream, From: from.String(), To: to.String(), Cause: "entries in this range were trimmed or deleted"}
}

// lookForLoss looks for a gap ahead of the group, and waits until the database has stored the loss.
// After an error, the source must not read on. The caller holds s.receiving.
func (s *Source) lookForLoss(ctx context.Context) error {
	p, err := s.progress(ctx)
	if err != nil && (ctx.Err() != nil || isUnreachable(classify(err))) {
		return err
	}
	s.nextLossLook = time.Now().Add(s.claimInterval() / 2)
	if err != nil {
		return nil //nolint:nilerr // a user without the right to XINFO STREAM may still read; Risks names the error
	}

	s.loseBacklogOfDeleted(p)

	// A gap stays until the group reads on, but it is reported only once.
	to, lost := p.unread(s.bookmark.Load())
	if lost && to != s.lostUpTo {
		loss := s.newLoss(p.delivered.next(), to)
		loss.Cause += p.doubt()
		s.config.Logger.Error("entries were removed from the stream before the group read them",
			"stream", s.config.Stream, "group", s.config.Group, "from", loss.From, "before", loss.To, "cause", loss.Cause)
		s.losses.Add(loss)
		s.lostUpTo = to
		s.setBookmark(p, p.added-p.length)
	}

	s.advanceBookmark(p)
	return s.losses.Flush(ctx)
}

// advanceBookmark moves the bookmark to the group's position, unless entries may be missing there.
func (s *Source) advanceBookmark(p progress) {
	b := s.bookmark.Load()
	passed := p.passed(b)

	// Trimming removes the oldest entries first. So it has removed no unread entry while the stream
	// has one that the group has read. If the group has not moved, only the server's count may have
	// changed.
	keepsReadEntry := p.length > 0 && !p.delivered.before(p.first)
	countHolds := keepsReadEntry || p.isAt(b)

	switch {
	case p.delivered == p.last:
		s.setBookmark(p, p.added)
	case passed >= 0 && countHolds:
		s.setBookmark(p, passed)
	}
}

// setBookmark notes that the group has passed this many entries at its present position.
func (s *Source) setBookmark(p progress, read int64) {
	b := &bookmark{delivered: p.delivered, read: read}
	if p.read >= 0 {
		b.uncounted = max(0, read-p.read)
	}
	s.bookmark.Store(b)
}

// readPastGap reads like read, after readScript has stopped at a possible gap.
func (s *Source) readPastGap(ctx context.Context, limit, room int) ([]entry, error) {
	if err := s.lookForLoss(ctx); err != nil {
		return nil, err
	}

	reply, err := s.script(ctx, readScript, s.consumer, limit, room)
	if err != nil {
		return nil, err
	}

	entries, err := parseEntries(reply)
	if len(entries) > 0 {
		s.recount(ctx, entries)
	}
	return entries, err
}

// recount sets the bookmark after a read at a gap. Some servers correct their count with that
// read, and the bookmark's correction must not come on top.
func (s *Source) recount(ctx context.Context, read []entry) {
	p, err := s.progress(ctx)
	if err != nil || p.delivered.String() != read[len(read)-1].id {
		return
	}

	switch b := s.bookmark.Load(); {
	case b != nil && read[0].id == s.lostUpTo.String():
		s.setBookmark(p, b.read+int64(len(read)))
	case read[0].id == p.first.String():
		s.setBookmark(p, p.added-p.length+int64(len(read)))
	}
}

// WatchLosses is for the worker: see broker.LossWatch.
func (s *Source) WatchLosses(ctx context.Context, w broker.LossWatch) error {
	if err := s.receiving.Lock(ctx); err != nil {
		return err
	}
	defer s.receiving.Unlock()

	// If the group was just created, the stored bookmark is that of an earlier group.
	var b bookmark
	_, err := fmt.Sscanf(w.Bookmark, bookmarkFormat, &b.delivered.ms, &b.delivered.seq, &b.read, &b.uncounted)
	if err == nil && !s.createdGroup {
		s.bookmark.Store(&b)
	}

	s.backlog.Load(w, func(string) string { return "" })
	s.losses.Watch(w)
	_ = s.lookForLoss(ctx) // Receive looks again, and knows what to do about each error
	return nil
}

// LossBookmark is for the worker: see broker.LossWatch.
func (s *Source) LossBookmark(ctx context.Context) string {
	if p, err := s.progress(ctx); err == nil {
		s.advanceBookmark(p)
		s.loseBacklogOfDeleted(p)
		s.backlog.Note(s.waiting(p))
	}
	if s.losses.Flush(ctx) != nil {
		return ""
	}

	text := "redis"
	if b := s.bookmark.Load(); b != nil {
		text = fmt.Sprintf(bookmarkFormat, b.delivered.ms, b.delivered.seq, b.read, b.uncounted)
	}
	return text + s.groupMark() + s.backlog.Bookmark()
}

// Missing returns the IDs, from a position on, that a rewind can't deliver again.
func (s *Source) Missing(ctx context.Context, from map[string]string) ([]broker.Loss, error) {
	if from[s.config.Stream] == "" {
		return nil, nil
	}
	at, err := parseID(from[s.config.Stream])
	if err != nil {
		return nil, err
	}

	p, err := s.progress(ctx)
	if err != nil && (ctx.Err() != nil || isUnreachable(classify(err))) {
		return nil, s.problem(err, "looking for trimmed entries")
	}
	if err != nil {
		return nil, nil //nolint:nilerr // a user without the right to XINFO STREAM may still rewind
	}

	neverTrimmed := p.added == p.length
	if neverTrimmed || p.last.before(at) {
		return nil, nil
	}

	to := p.first
	switch {
	case p.length == 0:
		to = p.last.next()
	case to.before(p.deleted):
		to = p.deleted.next()
	}
	if !at.before(to) {
		return nil, nil
	}

	// Only these IDs are known to have had an entry.
	inGap := func(id entryID) bool { return !id.before(at) && id.before(to) }
	hadEntry := inGap(p.last) || inGap(p.deleted) || inGap(p.delivered)

	loss := s.newLoss(at, to)
	if !hadEntry {
		loss.Uncertain = true
		loss.Cause = "the stream begins after this range, and Redis doesn't tell whether it had entries"
	}
	return []broker.Loss{loss}, nil
}
