package storetest

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func dueChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "TakeDue leases due messages, the earliest first", run: takeDue[Tx], single: true},
		{name: "TakeDue returns messages unchanged", run: takeDueWhole[Tx]},
		{name: "simultaneous calls of TakeDue return each message once", run: takeDueRace[Tx], single: true},
		{name: "an ordered message waits for the earlier ones of its key", run: takeDueOrdered[Tx], single: true},
		{name: "ordering keys are compared byte for byte, at any length", run: takeDueKeys[Tx]},
		{name: "many messages that wait for their key hold up no others, and follow in order", run: takeDueBehindMany[Tx]},
	}
}

func takeDue[Tx any](e *env[Tx]) {
	e.park("in-30", 30*time.Minute)
	e.park("in-10", 10*time.Minute)
	e.park("in-20", 20*time.Minute)
	e.park("in-1000", 1000*time.Minute)
	e.bury("dead")
	e.park("others", 0, func(h *yekbar.HeldMessage) { h.Consumer = "other" })
	e.wantDue(10, time.Hour)
	e.later(40 * time.Minute)
	e.wantDue(2, 10*time.Minute, "in-10", "in-20")
	e.wantDue(2, 100*time.Minute, "in-30")
	e.wantDue(2, time.Hour)
	e.later(11 * time.Minute) // the leases of the first two end
	again := e.due(10, 100*time.Minute)
	slices.Sort(again)
	if !slices.Equal(again, []string{"in-10", "in-20"}) {
		e.Errorf("after the leases of in-10 and in-20 had ended, TakeDue returned %q, want these two", again)
	}
	e.park("in-20", 0) // it has failed again
	e.wantDue(10, 100*time.Minute, "in-20")
	e.applyParked("in-10", "n")
	e.later(101 * time.Minute)
	rest := e.due(10, time.Hour)
	slices.Sort(rest)
	if !slices.Equal(rest, []string{"in-20", "in-30"}) {
		e.Errorf("after all leases had ended and in-10 was applied, TakeDue returned %q, want in-20 and in-30", rest)
	}
	e.wantCounter("n", 1)
	e.wantHeld(5)
}

func takeDueWhole[Tx any](e *env[Tx]) {
	want := e.park("m-1", 0, ofKey("k"), func(h *yekbar.HeldMessage) {
		h.Message.Source, h.Message.Type, h.Message.Subject, h.Message.Time = "/shop", "order", "17", time.Unix(1_700_000_000, 123_456_789)
		h.Message.Header = yekbar.Header{{Name: "a", Value: []byte("1")}, {Name: "b", Value: []byte("2")}, {Name: "a", Value: []byte("3")}}
		h.Attempts = 3
		h.Errors = []string{"one", "two", "three"}
	})
	e.wantWhole(e.takeOne(), want)
}

func takeDueRace[Tx any](e *env[Tx]) {
	s := e.backend
	ids := numbered("m", 24)
	for _, id := range ids {
		e.park(id, 0)
	}
	var (
		mu    sync.Mutex
		taken []string
		all   sync.WaitGroup
	)
	for range 4 {
		all.Go(func() {
			for range len(ids) {
				hs, err := retry(e.ctx, func() ([]*yekbar.HeldMessage, error) { return s.TakeDue(e.ctx, suite, 3, time.Hour) })
				if err != nil {
					e.Errorf("TakeDue, called by four workers at the same time, returned error %v, want none", err)
					return
				}
				mu.Lock()
				for _, h := range hs {
					taken = append(taken, h.MessageID)
				}
				done := len(taken) >= len(ids)
				mu.Unlock()
				if done {
					return
				}
			}
		})
	}
	all.Wait()
	slices.Sort(taken)
	if !slices.Equal(taken, ids) {
		e.Errorf("TakeDue, called by four workers at the same time, returned %q, want each of %q once", taken, ids)
	}
}

func (e *env[Tx]) wantKeys(want ...string) {
	e.Helper()
	got := get(e, "HeldKeys", func() ([]string, error) { return e.backend.HeldKeys(e.ctx, suite, storage.KeyFilter{}) })
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		e.Errorf("HeldKeys returned %.40q, want %.40q", got, want)
	}
}

func takeDueOrdered[Tx any](e *env[Tx]) {
	e.wantKeys()
	e.park("k-0", 0, ofKey("k"), func(h *yekbar.HeldMessage) { h.Consumer = "other" })
	e.park("k-1", time.Hour, ofKey("k"))
	e.park("k-2", 0, ofKey("k"))
	e.park("k-3", 0, ofKey("k"))
	e.park("j-1", 0, ofKey("j"))
	e.park("free", 0, func(h *yekbar.HeldMessage) { h.Message.OrderingKey = "k" })
	e.wantKeys("j", "k")
	e.wantDue(10, 100*time.Hour, "j-1", "free")
	e.later(61 * time.Minute)
	e.wantDue(10, time.Hour, "k-1")
	e.wantDue(10, time.Hour) // the later messages of the key wait while k-1 is leased
	e.park("k-1", 0, ofKey("k"))
	e.wantDue(10, time.Hour, "k-1") // a message that failed again keeps its place
	e.applyParked("k-1", "n")
	e.wantDue(10, time.Hour, "k-2")
	e.applyParked("k-2", "n")
	e.wantDue(10, time.Hour, "k-3")
	e.applyParked("k-3", "n")
	e.wantKeys("j")

	e.bury("d-1", ofKey("d"))
	e.park("d-2", 0, ofKey("d"))
	e.park("g-1", 0, ofKey("g"))
	e.wantDue(10, time.Hour, "g-1") // d-2 waits: a dead message that is ordered holds back its key
	e.wantKeys("d", "g", "j")
	e.wantHold(held("g-1", yekbar.StateDead, yekbar.ReasonPermanent))
	e.park("g-2", 0, ofKey("g"))
	e.wantDue(10, time.Hour, "g-2") // a dead message that is not ordered does not
}

func takeDueKeys[Tx any](e *env[Tx]) {
	long := strings.Repeat("key", 3000)
	keys := []string{"k", "K", "k ", "", "\u00e9", "e\u0301", "\xff\x00", long + "1", long + "2", "base64:AAE="}
	var heads []string
	for i, key := range keys {
		id := numbered("head", len(keys))[i]
		heads = append(heads, id)
		e.park(id, 0, ofKey(key))
		e.park("next-"+id, 0, ofKey(key))
	}
	e.wantKeys(keys...)
	for _, key := range keys { // a worker asks like this; a store may return more keys
		filter := storage.KeyFilter{Among: []string{"free", key}}
		got := get(e, "HeldKeys", func() ([]string, error) { return e.backend.HeldKeys(e.ctx, suite, filter) })
		if !slices.Contains(got, key) || slices.Contains(got, "free") {
			e.Errorf("asked for the held key %.40q and a free one, HeldKeys returned %.40q", key, got)
		}
	}
	got := e.due(100, time.Hour)
	slices.Sort(got)
	if !slices.Equal(got, heads) {
		e.Errorf("two messages of each of %d keys are due, and TakeDue returned %q, want the first of each key", len(keys), got)
	}
}

// takeDueBehindMany has more waiting messages than Yekbar's SQL stores read in every call.
func takeDueBehindMany[Tx any](e *env[Tx]) {
	e.park("head", time.Hour, ofKey("k"))
	waiting := numbered("waiting", 80)
	for _, id := range waiting {
		e.park(id, 0, ofKey("k"))
	}
	e.park("j-1", 0, ofKey("j"))
	e.park("j-2", 0, ofKey("j"))
	e.wantDue(1, time.Hour, "j-1")
	e.wantDue(1, time.Hour)
	e.applyParked("j-1", "n")
	e.wantDue(1, time.Hour, "j-2")
	e.park("free", 0)
	e.wantDue(1, time.Hour, "free")
	e.wantHold(held("head", yekbar.StateDead, yekbar.ReasonPermanent)) // not ordered, so it frees its key
	for _, id := range waiting[:3] {
		e.wantDue(2, time.Hour, id)
		e.applyParked(id, "n")
	}
}
