package minutes

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A Reading is how a writer's owner is doing. The counts never go down.
type Reading struct {
	Applied, Duplicates, Failed, Died int64

	State string // Paused, SelfPaused, or "" to let Problems decide
	// Problems are fixed sentences. The text of an error could have a payload or a password.
	Problems []string
	Warnings []yekbar.Warning
	Setup    Setup
	Lag      time.Duration
	HasLag   bool

	// Unfinished says that the owner has ended and left work running. Its counts may still
	// rise, so its last row doesn't say Stopped.
	Unfinished bool
}

// A sample is a Reading whose counts are only those between two times of this machine.
type sample struct {
	Reading
	from, to, stateAt time.Time
}

// totals turns readings into rows. It does no I/O.
type totals struct {
	own     storage.WorkerMinute // what all rows share
	started time.Time            // by this machine's clock
	last    sample               // with the counts since the start
	samples []sample             // not in rows yet

	// The database's clock showed there when this machine's showed here.
	here, there time.Time

	// rows has the unwritten rows of each width, oldest first, or else its newest row.
	rows [len(widths)][]storage.WorkerMinute
	// written is 0 in the first case, and 1 in the second.
	written [len(widths)]int
}

// rowsAtOnce is how many rows of each width one call stores. It keeps the statements short
// after an outage.
const rowsAtOnce = 20

var widths = [...]time.Duration{Narrow, Wide}

// add notes a reading.
func (t *totals) add(r Reading, now time.Time) {
	s := sample{r, t.last.to, now, t.last.stateAt}
	switch t.last.State {
	case "":
		s.stateAt = t.started
	case r.State:
	default:
		s.stateAt = now
	}
	before := t.last
	t.last = s
	s.Setup = Setup{} // only the last one is written
	s.Applied = r.Applied - before.Applied
	s.Duplicates = r.Duplicates - before.Duplicates
	s.Failed = r.Failed - before.Failed
	s.Died = r.Died - before.Died
	for len(t.samples) > 0 && now.Sub(t.samples[0].to) > Keep {
		t.samples = t.samples[1:]
	}
	t.samples = append(t.samples, s)
}

// skipTo lets the next sample begin at a time, because nothing happened before it.
func (t *totals) skipTo(at time.Time) {
	if at.After(t.last.to) {
		t.last.to = at
	}
}

// inDatabase converts a time of this machine.
func (t *totals) inDatabase(at time.Time) time.Time {
	return t.there.Add(at.Sub(t.here)).Truncate(time.Millisecond) // as SQLite stores it
}

// minuteEnds returns when the database's minute of the last reading ends.
func (t *totals) minuteEnds() (at time.Time, known bool) {
	// Clocks are compared anew at each write, so the last end may have moved a little.
	end := t.inDatabase(t.last.to).Add(time.Second).Truncate(Narrow).Add(Narrow)
	return t.here.Add(end.Sub(t.there)), !t.there.IsZero()
}

// fold adds all samples to their rows. The database's clock showed there when this
// machine's showed here.
func (t *totals) fold(here, there time.Time, topics []string) {
	t.here = here
	t.there = there
	setup := t.last.Setup.text()
	if t.own.StartedAt.IsZero() {
		t.own.StartedAt = t.inDatabase(t.started)
	}
	for _, s := range t.samples {
		// A sample at a minute's end is taken a little late. Its middle is in the right minute.
		middle := t.inDatabase(s.from.Add(s.to.Sub(s.from) / 2))
		for i := range widths {
			r := t.row(i, middle)
			r.Applied = r.Applied + s.Applied
			r.Duplicates = r.Duplicates + s.Duplicates
			r.Failed = r.Failed + s.Failed
			r.Died = r.Died + s.Died
			r.State, r.StateAt, r.Problems, r.Topics = s.State, t.inDatabase(s.stateAt), s.Problems, topics
			r.Warnings = s.Warnings
			r.Setup = setup
			r.Lag = s.Lag.Truncate(time.Millisecond)
			r.HasLag = s.HasLag
			r.MaxLag = max(r.MaxLag, r.Lag)
			// The store tells a newer row by SeenAt, also if its clock was set back.
			if next := r.SeenAt.Add(time.Millisecond); t.inDatabase(s.to).Before(next) {
				r.SeenAt = next
			} else {
				r.SeenAt = t.inDatabase(s.to)
			}
		}
	}
	t.samples = nil
	for i := range t.rows {
		for len(t.rows[i]) > 1 && there.Sub(t.rows[i][0].Minute) > Keep {
			t.rows[i] = t.rows[i][1:]
		}
	}
}

// row returns the row of widths[i] that counts a time, to be changed. It never returns to an
// earlier row: that would replace stored totals by lower ones.
func (t *totals) row(i int, at time.Time) *storage.WorkerMinute {
	rows := t.rows[i]
	if minute := at.Truncate(widths[i]); len(rows) == 0 || minute.After(rows[len(rows)-1].Minute) {
		r := t.own
		r.Width = widths[i]
		r.Minute = minute
		rows = append(rows[t.written[i]:], r)
	}
	t.rows[i], t.written[i] = rows, 0
	return &rows[len(rows)-1]
}

// write passes the unwritten rows to save, oldest first, and stops at its first error.
func (t *totals) write(save func([]storage.WorkerMinute) error) error {
	for {
		var some []storage.WorkerMinute
		var taken [len(widths)]int
		for i, rows := range t.rows {
			taken[i] = min(len(rows)-t.written[i], rowsAtOnce)
			some = append(some, rows[t.written[i]:][:taken[i]]...)
		}
		if len(some) == 0 {
			return nil
		}
		if err := save(some); err != nil {
			return err
		}
		for i, rows := range t.rows {
			if taken[i] == len(rows) { // the newest stays, because later samples add to it
				taken[i], t.written[i] = taken[i]-1, 1
			}
			t.rows[i] = rows[taken[i]:]
		}
	}
}
