package duesearch

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
)

func (r Request) covers(due time.Time) bool {
	return due.After(r.After) || slices.ContainsFunc(r.Windows, func(w Window) bool { return due.After(w.From) && !due.After(w.To) })
}

// walk steps over the leftovers of a request.
func (d *dueTable) walk(r Request) {
	for _, w := range append([]Window{{r.After, time.Now()}}, r.Windows...) {
		from, _ := slices.BinarySearchFunc(d.leftovers, w.From, time.Time.Compare)
		to, _ := slices.BinarySearchFunc(d.leftovers, w.To, time.Time.Compare)
		d.stepped += max(0, to-from)
		<-time.After(time.Duration(to-from) * 200 * time.Nanosecond)
	}
}

func (d *dueTable) timeWalk(r Request, _ bool) (Walk, error) {
	w := Walk{Began: time.Now()}
	for _, row := range d.rows {
		if r.covers(row.Due) && !row.Due.After(w.Began) {
			w.Oldest = earlier(cmp.Or(w.Oldest, row.Due), row.Due)
		}
	}

	d.walk(r)
	w.Ended = time.Now()
	return w, nil
}

// snapshot adds the leftovers of almost three hours, and lets the search find them.
func (d *dueTable) snapshot() {
	for i := range 100_000 {
		d.leftovers = append(d.leftovers, time.Now().Add(time.Duration(i-100_000)*100*time.Millisecond))
	}
	d.poll(slowLooks + 1)
	d.stepped = 0
}

// poll looks once a second.
func (d *dueTable) poll(times int) {
	for range times {
		d.take(4)
		<-time.After(time.Second)
	}
}

func TestLeftovers(t *testing.T) {
	nothing := func() {}
	for _, blocked := range []int{0, 1, 2 * fewPassed} {
		withDueTable(t, fmt.Sprintf("they are read once in a rest, behind %d blocked messages", blocked), func(d *dueTable) {
			d.search.hasHeadStarts.Store(true)
			d.block(blocked, 5*time.Hour)
			d.snapshot()
			d.poll(15)
			if d.stepped > 15*200 {
				d.Errorf("15 looks stepped over %d leftovers, want at most 200 each", d.stepped)
			}
		})
	}
	withDueTable(t, "a commit waits the longer the later it is, but less than 30 s", func(d *dueTable) {
		d.snapshot()
		d.take(4)
		d.await(d.add("", -100*time.Millisecond), 0, nothing)
		d.await(d.add("", -4*time.Second), time.Second, nothing)
		d.await(d.add("", -time.Minute), 25*time.Second, nothing)
	})
	withDueTable(t, "nothing is skipped because of a busy pool", func(d *dueTable) {
		d.delay = time.Second
		for range 30 {
			d.await(d.add("", -time.Minute), 0, nothing)
		}
	})
	withDueTable(t, "nothing is skipped after the snapshot has ended", func(d *dueTable) {
		d.snapshot()
		d.leftovers = nil
		d.poll(25)
		d.await(d.add("", -time.Minute), 0, nothing)
	})
	withDueTable(t, "a count begins before blocked messages, and with the oldest once the looks have stopped", func(d *dueTable) {
		searches := Searches{byConsumer: map[string]*Search{"shop": d.search}}
		parked := yekbar.HeldFilter{Consumer: "shop", State: yekbar.StateParked}
		d.block(1, time.Minute)
		d.snapshot()
		if floor, blocked := searches.FloorFor(parked), d.rows[1].Due; floor.IsZero() || !floor.Before(blocked) {
			d.Errorf("the floor is %v, want it just before %v", floor, blocked)
		}

		<-time.After(25 * time.Second)
		if floor := searches.FloorFor(parked); !floor.IsZero() {
			d.Errorf("the floor is still %v", floor)
		}
	})
	withDueTable(t, "the next message of a key is found at once", func(d *dueTable) {
		d.snapshot()
		head, next := d.add("k", 0), d.add("k", 0)
		d.poll(10)
		d.remove(head)
		d.await(next, 0, nothing)
	})
}

// Whatever the search has passed, each call must get the messages that are due longest.
func TestHeadStartsBehindTheCursor(t *testing.T) {
	for name, prepare := range map[string]func(*dueTable){
		"leftovers":        (*dueTable).snapshot,
		"blocked messages": func(d *dueTable) { d.block(2000, time.Minute) },
	} {
		withDueTable(t, name, func(d *dueTable) {
			d.search.hasHeadStarts.Store(true)
			prepare(d)

			random := rand.New(rand.NewPCG(1, 0))
			var waiting []Row
			for range 300 {
				for range random.IntN(5) {
					headStart := []time.Duration{0, headstart.Short, headstart.Long}[random.IntN(3)]
					d.add("", -headStart)
					waiting = append(waiting, d.rows[len(d.rows)-1])
				}
				slices.SortFunc(waiting, LongestDueFirst)

				got, want := d.take(2), waiting[:min(2, len(waiting))]
				if !slices.EqualFunc(got, want, func(position int64, row Row) bool { return position == row.Position }) {
					d.Fatalf("the search took %v, want %v", got, want)
				}
				waiting = waiting[len(want):]
				<-time.After(time.Duration(1+random.IntN(300)) * time.Millisecond)
			}
		})
	}
}
