package duesearch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
)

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
	// headStartCall is longCall for a call that may have leased the effect of a quiet tenant.
	headStartCall = 250 * time.Millisecond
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

// A Search is the search for the due messages of one consumer.
type Search struct {
	busy chan struct{} // full during a call

	hasHeadStarts atomic.Bool // see ExpectHeadStarts
	hasPassed     atomic.Bool // the last call has left the cursor behind something

	floor atomic.Pointer[dueFloor] // nil unless the search skips leftovers

	clock     serverClock
	leftovers leftovers
	restUntil time.Time // with many leftovers, it doesn't begin with the oldest before this

	cursor      dueCursor
	passed      int       // how many messages, since the search began with the oldest
	firstPassed time.Time // the earliest due time among them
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

func newSearch() *Search {
	return &Search{busy: make(chan struct{}, 1), leased: map[string]time.Time{}}
}

// ExpectHeadStarts tells the search that new messages may be due in the past. The package
// headstart says why.
func (s *Search) ExpectHeadStarts() { s.hasHeadStarts.Store(true) }

// HasHeadStarts reports whether ExpectHeadStarts was called.
func (s *Search) HasHeadStarts() bool { return s.hasHeadStarts.Load() }

// HasPassed reports whether the last call of Take has left the cursor behind blocked messages or
// leftovers.
func (s *Search) HasPassed() bool { return s.hasPassed.Load() }

// Take leases up to limit messages. After an error it also returns those that it has leased.
// timeWalk may be nil.
func (s *Search) Take(ctx context.Context, limit int, timeWalk WalkTimer, ask func(Request) (Page, error)) (taken []*yekbar.HeldMessage, err error) {
	select {
	case s.busy <- struct{}{}:
		defer s.endCall()
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	began := time.Now()
	s.checkLeftovers(timeWalk)
	maySweep := s.maySweep() // goBack forgets how many messages are blocked
	ways := s.goBack()
	if maySweep {
		s.sweepFromOldest(timeWalk)
	}

	r := Request{Rows: 2*min(limit, largePage) + 16, Keys: s.watched(), Limit: limit}
	for {
		before := s.cursor
		leased, err := s.nextPage(r, ways, ask)
		taken = append(taken, leased...)

		patience := longCall
		if len(taken) > 0 && s.hasHeadStarts.Load() {
			patience = headStartCall
		}
		if err != nil || !s.cut || time.Since(began) > patience {
			return taken, err
		}

		if r.Rows < largePage || s.cursor == before { // a whole page may have the same due time
			r.Rows *= 4
		}
		ways = nil
		r.Keys = nil
		r.Limit = limit - len(taken)
	}
}

func (s *Search) endCall() {
	s.hasPassed.Store(!s.cursor.after().IsZero())
	s.floor.Store(s.newFloor())
	<-s.busy
}

// nextPage asks for the page at the cursor, and moves the cursor on. ways have led to this page.
func (s *Search) nextPage(r Request, ways []*wayBack, ask func(Request) (Page, error)) ([]*yekbar.HeldMessage, error) {
	asked := time.Now()
	r.After = s.cursor.after()
	if s.hasHeadStarts.Load() {
		r.Windows = s.cursor.windows(s.clock.atMost(asked))
	}

	page, err := ask(r)
	if err != nil {
		return nil, err
	}
	took := time.Since(asked)

	s.clock.set(page.Now, asked)
	readAt := s.clock.atLeast(asked)
	for _, w := range ways {
		w.last = cmp.Or(page.Now, readAt)
	}

	s.forget(r.Keys, page.Heads)
	taken := s.collect(page)

	enough := len(taken) == r.Limit
	more := len(page.Rows) == r.Rows
	passed := passedRows(page.Rows, enough, more)
	s.pass(passed, readAt, took/time.Duration(max(1, len(page.Rows))))
	s.cut = more && !enough

	// Nothing is left to take before the first row that was not passed. Without such a row,
	// that holds up to the present.
	complete := len(passed) == len(page.Rows)
	s.leftovers.note(r, took, complete)
	if s.leftovers.many() {
		emptyUntil := readAt
		if !complete {
			emptyUntil = page.Rows[len(passed)].Due.Add(-time.Microsecond)
		}
		s.cursor.approach(emptyUntil, readAt)
	}
	return taken, nil
}

// collect returns the leased messages of a page, and watches their keys.
func (s *Search) collect(page Page) (taken []*yekbar.HeldMessage) {
	rows := slices.DeleteFunc(slices.Concat(page.Heads, page.Rows), func(row Row) bool { return row.Taken == nil })
	slices.SortFunc(rows, LongestDueFirst)

	for _, row := range rows {
		taken = append(taken, row.Taken)
		if row.Key != "" {
			s.leased[row.Key] = row.Taken.Due
		}
	}
	return taken
}

// goBack moves the search back if it is time for that, and returns the ways that it took.
func (s *Search) goBack() []*wayBack {
	now := time.Now()
	skips := s.leftovers.many()
	restsFromLeftovers := skips && now.Before(s.restUntil)
	restsFromBlocked := s.passed > fewPassed && now.Before(s.all.until)

	switch {
	case s.cut:
	case !restsFromLeftovers && !restsFromBlocked:
		s.cursor = dueCursor{}
		s.passed = 0
		s.blocked = nil
		s.all.until, s.recent.until = now, now
		s.restUntil = now.Add(fullRest)
		return []*wayBack{&s.all, &s.recent}
	case !now.Before(s.recent.until):
		s.cursor.backTo(s.recent.last.Add(-lateCommit))
		if skips {
			s.recent.postpone(now, recentRest)
		}
		return []*wayBack{&s.recent}
	}
	return nil
}

// watched returns the keys to look up. A search that begins with the oldest needs none.
func (s *Search) watched() []string {
	if s.cursor.after().IsZero() && len(s.leased) < leasedKeys {
		return nil
	}
	keys := slices.AppendSeq(slices.Clone(s.blocked), maps.Keys(s.leased))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// forget stops watching the keys that were looked up, unless there is a reason to go on.
func (s *Search) forget(keys []string, heads []Row) {
	byKey := make(map[string]Row, len(heads))
	for _, head := range heads {
		byKey[head.Key] = head
	}
	for _, key := range keys {
		head, held := byKey[key]
		if !held {
			s.blocked = slices.DeleteFunc(s.blocked, func(k string) bool { return k == key })
		}
		running := head.Due.Sub(s.leased[key]).Abs() < time.Millisecond // SQLite stores no smaller unit
		if !held || (!running && !head.Free) {
			delete(s.leased, key)
		}
	}
}

// passedRows returns the rows of a page that the next page need not have. That one begins
// at a time, so rows with the same due time are passed all together or not at all.
func passedRows(rows []Row, enough, more bool) []Row {
	end := len(rows)
	if more {
		end-- // the next page may have rows with the same time as the last one
	}
	// A free row in front of a leased one is locked by another transaction. It is passed.
	for i := len(rows) - 1; enough && i >= 0 && rows[i].Taken == nil; i-- {
		if rows[i].Free {
			end = i
		}
	}
	for end > 0 && end < len(rows) && rows[end-1].Due.Equal(rows[end].Due) {
		end--
	}
	return rows[:end]
}

// pass moves the search behind rows that could not be leased. They were read at readAt, by the
// database's clock, and each is how long one took.
func (s *Search) pass(rows []Row, readAt time.Time, each time.Duration) {
	now, pause := time.Now(), min(max(passPause, 10*each), longestPassPause)
	for _, row := range rows {
		if row.Taken != nil {
			continue
		}
		s.cursor.pass(row.Due, readAt)
		if s.passed == 0 || row.Due.Before(s.firstPassed) {
			s.firstPassed = row.Due
		}
		s.passed++
		if !row.Free && len(s.blocked) < blockedKeys && !slices.Contains(s.blocked, row.Key) {
			s.blocked = append(s.blocked, row.Key)
		}
		// Newer rows don't count: a steady stream of them would postpone the way back for ever.
		if !row.Due.After(s.all.last) {
			s.all.postpone(now, pause)
		}
		if s.isRecent(row.Due) {
			s.recent.postpone(now, pause)
		}
	}
}

// isRecent reports whether the last short way back has led over a due time.
func (s *Search) isRecent(due time.Time) bool {
	for _, headStart := range headStarts {
		if ago := s.recent.last.Sub(due) - headStart; 0 <= ago && ago < lateCommit {
			return headStart == 0 || s.hasHeadStarts.Load()
		}
	}
	return false
}
