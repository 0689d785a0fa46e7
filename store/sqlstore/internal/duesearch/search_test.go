package duesearch

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A dueTable answers a Search as a database does, in virtual time.
type dueTable struct {
	*testing.T
	search *Search
	rows   []Row // by position
	added  int64
	read   int           // rows and heads that it has returned
	delay  time.Duration // of each page
	each   time.Duration // of each row of a page
	fail   int           // if not 0, how many pages of a call succeed

	leftovers []time.Time // their due times, sorted
	stepped   int         // over how many of them
}

func withDueTable(t *testing.T, name string, test func(*dueTable)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(&dueTable{T: t, search: newSearch()}) })
	})
}

// add adds a message that is due after d, and returns its position.
func (d *dueTable) add(key string, after time.Duration) int64 {
	d.added++
	d.rows = append(d.rows, Row{Position: d.added, Key: key, Due: time.Now().Add(after)})
	return d.added
}

// block adds n keys whose first message is not due, and whose second one was due at ago.
func (d *dueTable) block(n int, ago time.Duration) {
	for i := range n {
		key := fmt.Sprint("blocked-", d.added)
		d.add(key, 1000*time.Hour)
		d.add(key, time.Duration(i-n)*time.Microsecond-ago)
	}
}

func (d *dueTable) remove(position int64) {
	d.rows = slices.DeleteFunc(d.rows, func(r Row) bool { return r.Position == position })
}

func (d *dueTable) page(r Request) (p Page) {
	<-time.After(d.delay)
	d.walk(r)
	now, seen := time.Now(), map[string]bool{}
	for _, row := range d.rows {
		first := row.Key == "" || !seen[row.Key]
		seen[row.Key] = true
		if first && slices.Contains(r.Keys, row.Key) {
			row.Free = !r.covers(row.Due)
			p.Heads = append(p.Heads, row)
		}
		row.Free = first
		if r.covers(row.Due) && !row.Due.After(now) {
			p.Rows = append(p.Rows, row)
		}
	}
	p.Sort()
	p.Rows = p.Rows[:min(len(p.Rows), r.Rows)]
	<-time.After(time.Duration(len(p.Rows)) * d.each)
	for _, rows := range [][]Row{p.Heads, p.Rows} {
		for i, row := range rows {
			d.read, p.Now = d.read+1, now
			if row.Free && r.Limit > 0 {
				r.Limit--
				rows[i].Taken = &yekbar.HeldMessage{Position: row.Position, Due: now.Add(100 * time.Hour)}
				at, _ := slices.BinarySearchFunc(d.rows, row, func(a, b Row) int { return cmp.Compare(a.Position, b.Position) })
				d.rows[at].Due = rows[i].Taken.Due
			}
		}
	}
	return p
}

func (d *dueTable) take(limit int) (positions []int64) {
	pages := 0
	taken, _ := d.search.Take(d.Context(), limit, d.timeWalk, func(r Request) (Page, error) {
		pages++
		if d.fail > 0 && pages > d.fail {
			return Page{}, errors.New("the time is over")
		}
		return d.page(r), nil
	})
	for _, h := range taken {
		positions = append(positions, h.Position)
	}
	return positions
}

// await polls until it gets the message at a position. between runs after each poll.
func (d *dueTable) await(position int64, within time.Duration, between func()) {
	d.Helper()
	for end := time.Now().Add(within); !slices.Contains(d.take(4), position); <-time.After(50 * time.Millisecond) {
		between()
		if !time.Now().Before(end) {
			d.Fatalf("message %d was not taken within %v", position, within)
		}
	}
}

func TestDueSearch(t *testing.T) {
	const blocked = 2000
	pause, nothing := blocked*passPause+100*time.Millisecond, func() {}
	withDueTable(t, "idle polls read blocked messages once in a pause", func(d *dueTable) {
		d.block(blocked, time.Hour)
		for range 100 {
			d.take(4)
			<-time.After(10 * time.Millisecond)
		}
		if most := 4*blocked + 100*blockedKeys; d.read > most {
			d.Errorf("the polls of a second read %d rows, want at most %d", d.read, most)
		}
	})
	withDueTable(t, "a key that another process frees is found, also while blocked messages keep coming", func(d *dueTable) {
		d.block(blocked, time.Hour)
		head, next := d.add("k", time.Hour), d.add("k", -time.Minute)
		d.take(4)
		d.remove(head)
		<-time.After(time.Millisecond)
		d.await(next, pause, func() { d.block(500, 0) })
	})
	withDueTable(t, "a key with a long line is found at once", func(d *dueTable) {
		head := d.add("k", time.Hour)
		for i := range blocked {
			d.add("k", time.Duration(i)-time.Hour)
		}
		d.take(4)
		d.remove(head)
		d.await(head+1, 0, nothing)
	})
	withDueTable(t, "a message that is committed late is found at once", func(d *dueTable) {
		d.block(blocked, time.Hour)
		d.block(1, 0)
		d.take(4)
		<-time.After(time.Millisecond)
		d.await(d.add("", -time.Second), 0, nothing)
	})
	withDueTable(t, "calls that run out of time get through together", func(d *dueTable) {
		d.block(blocked, time.Hour)
		d.fail, d.delay = 1, time.Second
		d.await(d.add("", 0), 3*time.Minute, func() { <-time.After(time.Second) })
	})
	withDueTable(t, "a slow database spends little of its time on blocked messages", func(d *dueTable) {
		d.block(blocked, time.Hour)
		d.each = 2 * passPause
		d.take(4)
		d.read = 0
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end); <-time.After(time.Second) {
			d.take(4)
		}
		if spent := time.Duration(d.read) * d.each; spent > 3*time.Second {
			d.Errorf("reading took %v of 20 s, want at most 3 s", spent)
		}
	})
	withDueTable(t, "one late answer causes no long pause", func(d *dueTable) {
		d.block(2*fewPassed, time.Hour)
		head, next := d.add("k", time.Hour), d.add("k", -time.Minute)
		d.delay = 2 * time.Second
		d.take(4)
		d.delay = 0
		d.remove(head)
		d.await(next, 2*time.Second, nothing)
	})
	withDueTable(t, "a call returns before a worker gives it up", func(d *dueTable) {
		d.block(blocked, time.Hour)
		free, began := d.add("", 0), time.Now()
		d.delay = 4 * time.Second
		d.take(4)
		if time.Since(began) >= 15*time.Second {
			d.Errorf("the call took %v", time.Since(began))
		}
		d.delay = 0
		d.await(free, 0, nothing)
	})
	withDueTable(t, "a message is taken again when its lease ends", func(d *dueTable) {
		d.block(blocked, time.Hour)
		first := d.add("k", -time.Minute)
		d.add("k", -time.Minute)
		d.await(first, 0, nothing)
		d.block(1, 0)
		d.take(4)
		d.rows[first-1].Due = time.Now()
		d.await(first, 0, nothing)
	})
	withDueTable(t, "many messages with the same due time are passed", func(d *dueTable) {
		d.add("k", time.Hour)
		for range 5 * largePage {
			d.add("k", -time.Hour)
		}
		d.await(d.add("", -time.Hour), 0, nothing)
	})
	for seed := range uint64(5) {
		withDueTable(t, fmt.Sprint("a single process misses nothing, seed ", seed), func(d *dueTable) { d.drainAtRandom(seed) })
	}
}

// drainAtRandom ends leased messages in any order. The clock stands still, so the search
// doesn't go back. Each call must still get the free messages that are due longest.
func (d *dueTable) drainAtRandom(seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // a test
	d.block(2*fewPassed, time.Hour)
	for range 300 {
		d.add([]string{"", fmt.Sprint(random.IntN(40))}[min(1, random.IntN(5))], -time.Minute-time.Duration(random.IntN(100)))
	}
	var running []int64
	for left := 300; left > 0; {
		limit, before := 1+random.IntN(8), slices.Clone(d.rows)
		var want []int64
		for _, row := range d.page(Request{Rows: len(d.rows), Limit: limit}).Rows {
			if row.Taken != nil {
				want = append(want, row.Position)
			}
		}
		d.rows = before
		got := d.take(limit)
		if !slices.Equal(got, want) {
			d.Fatalf("the search took %v, want %v", got, want)
		}
		running = slices.DeleteFunc(append(running, got...), func(position int64) bool {
			ends := random.IntN(3) == 0
			if ends {
				d.remove(position)
				left--
			}
			return ends
		})
	}
}
