package storetest

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func minuteChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "a worker's minute is replaced by its newer totals, and never by older ones", run: minutesReplaced[Tx]},
		{name: "minutes are read by width and time, summed up, and under a consumer's new name", run: minutesRead[Tx]},
		{name: "old minutes are deleted, and no others", run: minutesPruned[Tx], single: true},
	}
}

var noon = time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)

// minuteOf returns a row of so many minutes after noon, whose counts are multiples of n.
func minuteOf(consumer, worker string, minute int, n int64) storage.WorkerMinute {
	at := noon.Add(time.Duration(minute) * time.Minute)
	return storage.WorkerMinute{
		Width: time.Minute, Minute: at, Consumer: consumer, Worker: worker, Kind: "worker", State: "running",
		StartedAt: noon.Add(-time.Hour), StateAt: noon.Add(-time.Millisecond), SeenAt: at.Add(30 * time.Second),
		Applied: n, Duplicates: 2 * n, Failed: 3 * n, Died: 4 * n, MaxLag: time.Duration(n%1000) * time.Millisecond,
	}
}

func (e *env[Tx]) saveMinutes(rows ...storage.WorkerMinute) storage.Backend {
	e.Helper()
	s := e.backend
	e.done("SaveMinutes", func() error { return s.SaveMinutes(e.ctx, rows) })
	return s
}

type minuteReader func(context.Context, time.Duration, time.Time) ([]storage.WorkerMinute, error)

// wantMinutes reads rows of one minute. want is sorted by time, consumer and worker.
func (e *env[Tx]) wantMinutes(what string, read minuteReader, from time.Time, want ...storage.WorkerMinute) {
	e.Helper()
	got := get(e, what, func() ([]storage.WorkerMinute, error) { return read(e.ctx, time.Minute, from) })
	for i := range got {
		r := &got[i]
		r.Minute, r.StartedAt, r.StateAt, r.SeenAt = r.Minute.UTC(), r.StartedAt.UTC(), r.StateAt.UTC(), r.SeenAt.UTC()
	}
	slices.SortFunc(got, func(a, b storage.WorkerMinute) int {
		return cmp.Or(a.Minute.Compare(b.Minute), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Worker, b.Worker))
	})
	if !reflect.DeepEqual(got, want) {
		e.Errorf("%s returned\n%+v\nwant\n%+v", what, got, want)
	}
}

func minutesReplaced[Tx any](e *env[Tx]) {
	older, newer := minuteOf(suite, "w-1", 0, 1), minuteOf(suite, "w-1", 0, 1<<40+7)
	newer.SeenAt = older.SeenAt.Add(time.Millisecond)
	newer.State = "unhealthy"
	newer.Release = "v'1\x00\xff?"
	newer.Host = "میزبان"
	newer.Problems = []string{"one", "two\n"}
	newer.Topics = []string{"a\x00b", `"🙂"`}
	newer.Warnings = []yekbar.Warning{{Text: "one\x00"}, {Text: "two", Mend: "mend it"}}
	newer.Setup = `{"a":"\n"}`
	newer.Lag = 90 * 24 * time.Hour
	newer.HasLag = true
	s := e.saveMinutes(older)
	e.wantMinutes("Minutes", s.Minutes, noon, older)
	for _, r := range []storage.WorkerMinute{newer, newer, older} {
		e.saveMinutes(r)
		e.wantMinutes("Minutes after a newer row was saved", s.Minutes, noon, newer)
	}
	if now := get(e, "MinuteClock", func() (time.Time, error) { return s.MinuteClock(e.ctx) }); time.Since(now).Abs() > time.Hour {
		e.Errorf("MinuteClock returned %v, want the present time", now)
	}
}

func minutesRead[Tx any](e *env[Tx]) {
	wide := minuteOf("a", "w-1", 10, 500)
	wide.Width = 10 * time.Minute
	early, a1, a2, relay, a3 := minuteOf("a", "w-0", -1, 100), minuteOf("a", "w-1", 0, 1), minuteOf("a", "w-2", 0, 10), minuteOf("", "w-3", 1, 20), minuteOf("a", "w-1", 1, 30)
	a2.HasLag = true
	s := e.saveMinutes(early, a1, a2, relay, a3, wide)
	check := func(name string) {
		e.Helper()
		a1.Consumer, a2.Consumer, a3.Consumer = name, name, name
		sum := func(r storage.WorkerMinute, n int64) storage.WorkerMinute {
			return storage.WorkerMinute{Minute: r.Minute, Consumer: r.Consumer, Applied: n, Duplicates: 2 * n, Failed: 3 * n, Died: 4 * n, MaxLag: r.MaxLag, HasLag: r.HasLag}
		}
		e.wantMinutes("Minutes", s.Minutes, noon, a1, a2, relay, a3)
		e.wantMinutes("LastMinutes", s.LastMinutes, noon, a2, relay, a3)
		e.wantMinutes("SumMinutes", s.SumMinutes, noon, sum(a2, 11), sum(relay, 20), sum(a3, 30))
	}
	check("a")
	e.mustRegister("b", "", "a")
	check("b")
	e.mustRegister("c", "", "b")
	check("c")
}

func minutesPruned[Tx any](e *env[Tx]) {
	wide, kept := minuteOf(suite, "w-1", -10, 1), minuteOf(suite, "w-1", 0, 1)
	wide.Width = 10 * time.Minute
	s := e.saveMinutes(minuteOf(suite, "w-1", -3000, 1), minuteOf("", "w-2", -100, 1), minuteOf(suite, "w-1", -1, 1), wide, kept)
	for calls := 1; get(e, "PruneMinutes", func() (bool, error) { return s.PruneMinutes(e.ctx, noon) }); calls++ {
		if calls > 10 {
			e.Fatalf("PruneMinutes still returns more after %d calls, for four old rows", calls)
		}
	}
	longAgo := noon.AddDate(-1, 0, 0)
	e.wantMinutes("Minutes after PruneMinutes", s.Minutes, longAgo, kept)
	if left := get(e, "Minutes", func() ([]storage.WorkerMinute, error) { return s.Minutes(e.ctx, wide.Width, longAgo) }); len(left) > 0 {
		e.Errorf("PruneMinutes left old rows of ten minutes: %+v", left)
	}
}
