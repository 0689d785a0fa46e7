package storetest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func surveyChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "survey: Tally counts up to a limit, and ListConsumers counts nothing", run: tallies[Tx]},
		{name: "survey: Heads lists held messages without their content", run: listsHeads[Tx], single: true},
		{name: "survey: Heads finds the effects that have a call", run: listsCalled[Tx]},
		{name: "survey: Discarded lists what can be restored", run: listsDiscarded[Tx]},
		{name: "survey: the outbox is counted up to a limit, and listed without content", run: surveysOutbox[Tx]},
	}
}

func tallies[Tx any](e *env[Tx]) {
	s := e.backend
	e.bury("d-1", func(h *yekbar.HeldMessage) { h.Reason = yekbar.ReasonUnknown })
	e.park("p-1", 2*time.Hour)
	e.park("p-2", time.Hour)
	e.bury("d-2")
	e.bury("d-3")
	e.bury("d-4", func(h *yekbar.HeldMessage) { h.Consumer = "other" })
	tally := func(f yekbar.HeldFilter) storage.Tally {
		e.Helper()
		f.Consumer = suite
		return get(e, "Tally", func() (storage.Tally, error) { return s.Tally(e.ctx, f, 10) })
	}
	for f, want := range map[yekbar.HeldFilter]storage.Tally{
		{State: yekbar.StateDead, Limit: 10}:                                 {Count: 3, Reasons: map[string]int64{yekbar.ReasonUnknown: 1, yekbar.ReasonPermanent: 2}, Oldest: e.one("d-1").At},
		{State: yekbar.StateDead, Limit: 10, Reason: yekbar.ReasonPermanent}: {Count: 2, Reasons: map[string]int64{yekbar.ReasonPermanent: 2}, Oldest: e.one("d-2").At},
		{State: yekbar.StateDead, Limit: 10, Reason: yekbar.ReasonCrash}:     {},
		{State: yekbar.StateParked, Limit: 10}:                               {Count: 2, Reasons: map[string]int64{yekbar.ReasonDelayed: 2}, Oldest: e.one("p-1").At},
	} {
		if got := tally(f); got.Count != want.Count || !maps.Equal(got.Reasons, want.Reasons) || !got.Oldest.Equal(want.Oldest) {
			e.Errorf("Tally(%+v) returned %+v, want %+v", f, got, want)
		}
	}
	if got := tally(yekbar.HeldFilter{State: yekbar.StateDead, Limit: 2}); got.Count != 2 {
		e.Errorf("Tally of 3 messages with limit 2 has counted %d, want 2", got.Count)
	}
	small := get(e, "Tally", func() (storage.Tally, error) {
		return s.Tally(e.ctx, yekbar.HeldFilter{Consumer: suite, State: yekbar.StateDead, Limit: 10}, 1)
	})
	if small.Count != 3 || small.Reasons[yekbar.ReasonUnknown] != 1 {
		e.Errorf("Tally of 3 messages with a sample of 1 returned %+v, want all counted, and the reason of the first", small)
	}

	// The workers of a process count at the same moment, and may share a statement.
	var workers sync.WaitGroup
	for consumer, want := range map[string]int64{suite: 3, "other": 1, "idle": 0, "new": 0} {
		workers.Go(func() {
			got, err := s.Tally(e.ctx, yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateDead, Limit: 10}, 10)
			if err != nil || got.Count != want {
				e.Errorf("beside other calls, Tally of consumer %q returned %+v and %v, want %d messages", consumer, got, err, want)
			}
		})
	}
	workers.Wait()

	dead := yekbar.HeldFilter{Consumer: suite, State: yekbar.StateDead}
	for _, f := range []storage.HeadFilter{{HeldFilter: dead, NoErrors: true}, {HeldFilter: dead, OnlyCause: true}} {
		if !slices.EqualFunc(e.heads(f), e.list(dead), func(h *storage.Head, w *yekbar.HeldMessage) bool {
			return h.MessageID == w.MessageID && h.Reason == w.Reason && h.Position == w.Position &&
				(f.OnlyCause || h.At.Equal(w.At)) && (f.NoErrors || (len(h.Errors) > 0 && h.Errors[len(h.Errors)-1] == w.Errors[len(w.Errors)-1]))
		}) {
			e.Errorf("Heads(%+v) has left out more than the filter allows", f)
		}
	}

	want := get(e, "Consumers", func() ([]yekbar.ConsumerStatus, error) { return e.backend.Consumers(e.ctx) })
	got := get(e, "ListConsumers", func() ([]yekbar.ConsumerStatus, error) { return s.ListConsumers(e.ctx) })
	if !slices.EqualFunc(got, want, func(g, w yekbar.ConsumerStatus) bool { return g.Name == w.Name && g.Parked+g.Dead == 0 }) {
		e.Errorf("ListConsumers returned %+v, want these consumers without counts: %+v", got, want)
	}
}

func (e *env[Tx]) heads(f storage.HeadFilter) (hs []*storage.Head) {
	e.Helper()
	for h, err := range e.backend.Heads(e.ctx, f) {
		if err != nil {
			e.Fatalf("Heads(%+v) returned error %v, want none", f, err)
		}
		hs = append(hs, h)
	}
	return hs
}

func (e *env[Tx]) wantHeads(what string, got []*storage.Head, want ...string) {
	e.Helper()
	var ids []string
	for _, h := range got {
		ids = append(ids, h.MessageID)
	}
	if !slices.Equal(ids, want) {
		e.Fatalf("%s returned the messages %q, want %q", what, ids, want)
	}
}

func listsHeads[Tx any](e *env[Tx]) {
	for i, errs := range [][]string{
		nil, {""}, {"first", `ends with a quote and a comma ",`}, {`a","b`, `ends with a backslash \`}, {strings.Repeat("ü", 700), "two\nlines \"ü\" \x00"},
		{"first", strings.Repeat(`ü"`, 2000)},
	} {
		e.bury(fmt.Sprint("d-", i), func(h *yekbar.HeldMessage) {
			h.Errors, h.Raw, h.Message.OrderingKey = errs, []byte("raw"), "k\xff"
			h.Message.Header.Add("secret", "header")
		})
	}
	e.park("p-1", time.Hour, ofKey("k\xff"))
	e.park("p-2", time.Hour, ofKey("other"))
	e.park("p-3", time.Hour, ofKey("k\xff"), func(h *yekbar.HeldMessage) { h.Consumer = "other" })
	for _, f := range []yekbar.HeldFilter{
		{}, {Consumer: suite, State: yekbar.StateDead}, {Consumer: suite, State: yekbar.StateParked}, {Reason: yekbar.ReasonDelayed},
		{Consumer: suite, MessageID: "d-2"}, {Consumer: suite, After: e.one("p-2").Position, Limit: 3},
	} {
		for _, brief := range []bool{false, true} {
			got, whole := e.heads(storage.HeadFilter{HeldFilter: f, Brief: brief}), e.list(f)
			if len(got) != len(whole) {
				e.Fatalf("Heads(%+v) returned %d messages, want the %d of Held", f, len(got), len(whole))
			}
			for i, h := range got {
				want := storage.Head{HeldMessage: *whole[i], PayloadBytes: len(whole[i].Message.Payload)}
				want.Message = yekbar.Message{Topic: want.Message.Topic, OrderingKey: want.Message.OrderingKey}
				want.Raw = nil
				want.Fingerprint = nil
				want.Version = ""
				if want.State == yekbar.StateDead {
					want.Due = h.Due
				}
				if brief {
					h.Errors, want.Errors = h.Errors[max(len(h.Errors)-1, 0):], want.Errors[max(len(want.Errors)-1, 0):]
					want.Message.Topic = h.Message.Topic
					want.PayloadBytes = h.PayloadBytes
				}
				if !reflect.DeepEqual(*h, want) {
					e.Errorf("Heads(%+v) with Brief %v returned %+v, want %+v", f, brief, *h, want)
				}
			}
		}
	}
	e.wantHeads("Heads of an ordering key", e.heads(storage.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: suite}, OrderingKey: "k\xff"}), "p-1")
}

func listsCalled[Tx any](e *env[Tx]) {
	s := e.backend
	e.mustPlan("m-1", planned("begun"), planned("waiting"), planned("undone"), planned("answered"))
	e.beginCall("begun", 0, true)
	c := e.beginCall("undone", 0, true)
	get(e, "UndoCalls", func() (bool, error) { return s.UndoCalls(e.ctx, suite, "undone", c) })
	e.done("EffectDone", func() error {
		return e.backend.EffectDone(e.ctx, suite, "answered", storage.AnyVersion, nil, someone)
	})
	f := storage.HeadFilter{HeldFilter: yekbar.HeldFilter{Consumer: suite, State: yekbar.StateParked}, Called: true}
	e.wantHeads("Heads with Called", e.heads(f), "answered", "begun")
}

func listsDiscarded[Tx any](e *env[Tx]) {
	s, o, r := e.backend, e.backend, e.backend
	discard := func(consumer, id string) {
		e.Helper()
		e.done("Discard", func() error { return o.Discard(e.ctx, consumer, id, storage.AnyVersion, someone) })
	}
	e.bury("renamed", func(h *yekbar.HeldMessage) { h.Consumer = "old" })
	discard("old", "renamed")
	e.mustRegister(suite, "orders", "old")
	for _, id := range []string{"twice", "restored", "applied", "held again", "pruned", "once"} {
		e.bury(id, ofKey("k\xff"), func(h *yekbar.HeldMessage) { h.Message.Payload = []byte("line\nline") })
		discard(suite, id)
	}
	for _, id := range []string{"twice", "restored", "pruned"} {
		e.done("Restore", func() error { return r.Restore(e.ctx, suite, id, someone) })
	}
	position := e.one("twice").Position
	discard(suite, "twice")
	e.done("Replay", func() error { return o.Replay(e.ctx, suite, "pruned", storage.AnyVersion, nil, someone) })
	e.applyParked("pruned", "n") // to restore it once its claim is gone would apply it twice
	for _, id := range []string{"applied", "held again", "pruned"} {
		e.done("Forget", func() error { return o.Forget(e.ctx, suite, id, someone) })
	}
	e.apply("applied", e.adds("n"))
	e.bury("held again")
	list := func(limit int) []*storage.Head {
		e.Helper()
		return get(e, "Discarded", func() ([]*storage.Head, error) { return s.Discarded(e.ctx, suite, limit) })
	}
	e.wantHeads("Discarded with limit 2", list(2), "twice", "once")
	all := list(10)
	e.wantHeads("Discarded", all, "twice", "once", "renamed")
	if h := all[0]; h.Consumer != suite || h.Reason != yekbar.ReasonPermanent || h.Position != position || h.Attempts != 2 || h.At.IsZero() ||
		h.Message.OrderingKey != "k\xff" || h.Message.Payload != nil || !slices.Equal(h.Errors, []string{"second error"}) {
		e.Errorf("Discarded returned %+v, want the head of the message, with its last error", h)
	}
}

func surveysOutbox[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	first := letter("a-1", "a")
	first.Header.Add("secret", "header")
	e.mail("m-1", first, letter("a-2", "a"), letter("b-1", "b"), letter("b-2", "b"), letter("c", ""), letter("d", ""), letter("e", "a"))
	lanes := e.leased()
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("a-1", lanes), Hold: true, Next: time.Hour, Err: "refused"})
	for _, id := range []string{"b-1", "b-2"} {
		e.settleRows(0, false, outboxtable.Settled{Row: e.row(id, lanes), Dead: true, Err: "too large"})
	}
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("c", lanes), Next: time.Hour, Err: "refused"})
	e.settleRows(0, true, sent(e.row("d", lanes))...)

	for _, limit := range []int64{100, 1} {
		before := e.stats()
		got := get(e, "StatsUpTo", func() (outboxtable.Stats, error) { return q.StatsUpTo(e.ctx, int(limit)) })
		want := e.stats()
		want.Waiting = min(want.Waiting, limit)
		want.Dead = min(want.Dead, limit)
		if got.Oldest >= before.Oldest && got.Oldest <= want.Oldest {
			want.Oldest = got.Oldest
		}
		if got != want {
			e.Errorf("StatsUpTo(%d) returned %+v, want %+v", limit, got, want)
		}
	}
	for _, f := range []outboxtable.Filter{{}, {State: outboxtable.Waiting, Limit: 3}, {OrderingKey: "b", State: outboxtable.Dead}} {
		var got, want []*outboxtable.Row
		for r, err := range q.Heads(e.ctx, f) {
			e.done("Heads", func() error { return err })
			got = append(got, r)
		}
		for r, err := range q.Rows(e.ctx, f) {
			e.done("Rows", func() error { return err })
			r.Size = len(r.Message.Payload)
			r.Message.Payload = nil
			r.Message.Header = nil
			want = append(want, r)
		}
		if len(got) == 0 || !reflect.DeepEqual(got, want) {
			e.Errorf("Heads(%+v) returned %d rows; want the %d of Rows, without payloads and headers, and with the payload's Size", f, len(got), len(want))
		}
	}
}
