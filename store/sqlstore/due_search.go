package sqlstore

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// TakeDue reads parked messages in the order in which they became due. A message is
// blocked if it waits for an earlier one of its ordering key. No index leaves the blocked
// ones out, so a dueSearch remembers how far it has passed them, and continues there.
//
// A message that was passed is found again in one of two ways:
//
//   - The search watches keys, and looks up the first message of each. It watches the
//     keys that it has leased, and a few that it has found blocked.
//   - From time to time it goes back. That finds the keys that another process has freed
//     and left, and messages that were committed late.
//
// With more than fewPassed blocked messages, these may wait for a pause (see passPause) and
// one pass, or twice as long if many became blocked within lateCommit:
//
//   - the next message of an unwatched key that a discard or a stopped process has freed;
//   - an effect that commits more than lateCommit after Plan;
//   - a message that was locked when the search passed it;
//   - a message that becomes due after the clock was set back by more than lateCommit.
//
// Retries, replays and ended leases don't wait for the pause. But during a pass, a process
// takes hardly any parked messages of the consumer, and each process begins with a pass.
//
// The search only chooses where to look. The database decides whether a message is the
// first of its key, and nothing is written about a blocked message.

const (
	// fewPassed is how many blocked messages every call may read again.
	fewPassed = 64
	// passPause is how long the search doesn't go back, for each message that it would
	// read again. If reading one took more than a tenth of that, the pause is longer.
	passPause = 200 * time.Microsecond
	// longestPassPause keeps one late answer from causing a long pause.
	longestPassPause = 10 * time.Millisecond
	// longCall is when a call stops passing blocked messages. A worker would give it up
	// after 15 s, and report an error.
	longCall = 5 * time.Second
	// lateCommit is how far the short way back goes. A transaction may commit a message
	// after the search has passed its time.
	lateCommit = 5 * time.Second
	// blockedKeys is how many keys are watched because they were found blocked.
	blockedKeys = 16
	// leasedKeys is how many leased keys may collect before they are looked up.
	leasedKeys = 1024
	// largePage is the number of rows at which pages stop growing.
	largePage = 4096
)

// A dueRequest asks the database for a duePage, and to lease its first free messages.
type dueRequest struct {
	after time.Time // the page has messages that became due after this; zero: the oldest
	rows  int       // at most this many
	keys  []string  // the hashes of the watched keys
	limit int       // how many messages to lease
}

// A duePage answers a dueRequest. Its lists are sorted by due time and position.
type duePage struct {
	now   time.Time // by the database's clock; zero if there are no rows
	heads []dueRow  // the first message of each watched key that has one
	rows  []dueRow
}

type dueRow struct {
	position int64
	due      time.Time // before the lease; zero for a dead message
	key      string    // the hash; "" if the message keeps no order
	// free: it may be leased. A head is free only if it is not due after dueRequest.after,
	// because the pages have the others.
	free  bool
	taken *yekbar.HeldMessage // nil unless it was leased
}

// A dueSearch is the search for the due messages of one consumer.
type dueSearch struct {
	busy chan struct{} // full during a call

	after       time.Time // the messages that were due until then are passed
	passed      int       // how many, since the search began with the oldest
	recent, all wayBack
	cut         bool // the last call ended halfway; the next one must not go back, or it may never finish

	leased  map[string]time.Time // by key, when the lease of its first message ends
	blocked []string
}

// A wayBack limits how often a search goes back.
type wayBack struct {
	last  time.Time // when it last did, by the database's clock
	until time.Time // not again before this, by the clock of this process
}

func (w *wayBack) postpone(now time.Time, pause time.Duration) {
	if w.until.Before(now) {
		w.until = now
	}
	w.until = w.until.Add(pause)
}

func newDueSearch() *dueSearch {
	return &dueSearch{busy: make(chan struct{}, 1), leased: map[string]time.Time{}}
}

// take leases up to limit messages. After an error it also returns those that it has leased.
func (s *dueSearch) take(ctx context.Context, limit int, ask func(dueRequest) (duePage, error)) (taken []*yekbar.HeldMessage, err error) {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	began, ways := time.Now(), s.goBack()
	r := dueRequest{after: s.after, rows: 2*min(limit, largePage) + 16, keys: s.watched(), limit: limit}
	for {
		asked := time.Now()
		page, err := ask(r)
		if err != nil {
			return taken, err
		}
		if !page.now.IsZero() {
			for _, w := range ways {
				w.last = page.now
			}
		}
		s.forget(r.keys, page.heads)
		for _, row := range slices.Concat(page.heads, page.rows) {
			if row.taken == nil {
				continue
			}
			taken = append(taken, row.taken)
			if row.key != "" {
				s.leased[row.key] = row.taken.Due
			}
		}
		enough, more := len(taken) == limit, len(page.rows) == r.rows
		s.pass(passedRows(page.rows, enough, more), time.Since(asked)/time.Duration(max(1, len(page.rows))))
		s.cut = more && !enough
		if !s.cut || time.Since(began) > longCall {
			return taken, nil
		}
		if r.rows < largePage || s.after.Equal(r.after) { // a whole page may have the same due time
			r.rows *= 4
		}
		ways, r.after, r.keys, r.limit = nil, s.after, nil, limit-len(taken)
	}
}

// goBack moves the search back if it is time for that, and returns the ways that it took.
func (s *dueSearch) goBack() []*wayBack {
	switch now := time.Now(); {
	case s.cut:
	case s.passed <= fewPassed || !now.Before(s.all.until):
		s.after, s.passed, s.blocked = time.Time{}, 0, nil
		s.all.until, s.recent.until = now, now
		return []*wayBack{&s.all, &s.recent}
	case !now.Before(s.recent.until):
		if from := s.recent.last.Add(-lateCommit); from.Before(s.after) {
			s.after = from
		}
		return []*wayBack{&s.recent}
	}
	return nil
}

// watched returns the keys to look up. A search that begins with the oldest needs none.
func (s *dueSearch) watched() []string {
	if s.after.IsZero() && len(s.leased) < leasedKeys {
		return nil
	}
	keys := slices.AppendSeq(slices.Clone(s.blocked), maps.Keys(s.leased))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// forget stops watching the keys that were looked up, unless there is a reason to go on.
func (s *dueSearch) forget(keys []string, heads []dueRow) {
	byKey := make(map[string]dueRow, len(heads))
	for _, head := range heads {
		byKey[head.key] = head
	}
	for _, key := range keys {
		head, held := byKey[key]
		if !held {
			s.blocked = slices.DeleteFunc(s.blocked, func(k string) bool { return k == key })
		}
		running := head.due.Sub(s.leased[key]).Abs() < time.Millisecond // SQLite stores no smaller unit
		if !held || !running && !head.free {
			delete(s.leased, key)
		}
	}
}

// passedRows returns the rows of a page that the next page need not have. That one begins
// at a time, so rows with the same due time are passed all together or not at all.
func passedRows(rows []dueRow, enough, more bool) []dueRow {
	end := len(rows)
	if more {
		end-- // the next page may have rows with the same time as the last one
	}
	// A free row in front of a leased one is locked by another transaction. It is passed.
	for i := len(rows) - 1; enough && i >= 0 && rows[i].taken == nil; i-- {
		if rows[i].free {
			end = i
		}
	}
	for end > 0 && end < len(rows) && rows[end-1].due.Equal(rows[end].due) {
		end--
	}
	return rows[:end]
}

// pass moves the search behind rows that could not be leased. each is how long one took to read.
func (s *dueSearch) pass(rows []dueRow, each time.Duration) {
	now, pause := time.Now(), min(max(passPause, 10*each), longestPassPause)
	for _, row := range rows {
		if row.taken != nil {
			continue
		}
		s.after = row.due
		s.passed++
		if !row.free && len(s.blocked) < blockedKeys && !slices.Contains(s.blocked, row.key) {
			s.blocked = append(s.blocked, row.key)
		}
		// Newer rows don't count: a steady stream of them would postpone the way back for ever.
		if !row.due.After(s.all.last) {
			s.all.postpone(now, pause)
		}
		if !row.due.After(s.recent.last) && row.due.After(s.recent.last.Add(-lateCommit)) {
			s.recent.postpone(now, pause)
		}
	}
}
