package storetest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// Only Yekbar's own stores can erase. For others these checks are skipped.
func eraseChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "erasing removes results and copies, and keeps the claim", run: eraseSettled[Tx], single: true},
		{name: "erasing discards a pending message only if forced, and for good", run: erasePending[Tx]},
		{name: "erasing waits for a running attempt", run: eraseInFlight[Tx]},
		{name: "erasing a row of the outbox lets its key go on", run: eraseOutbox[Tx]},
		{name: "old copies expire, and their entries stay", run: expireCopies[Tx], single: true},
		{name: "dead messages expire unless they may have taken effect, or others wait behind them", run: expireDead[Tx], single: true},
	}
}

func (e *env[Tx]) eraser() erasure.Eraser {
	e.Helper()
	return e.backend.Eraser()
}

func (e *env[Tx]) traces(q erasure.Query, want int) []erasure.Trace {
	e.Helper()
	all := get(e, "Find", func() ([]erasure.Trace, error) { return erasure.Find(e.ctx, e.eraser(), q) })
	if len(all) != want {
		e.Fatalf("Find of %+v returned %+v, want %d traces", q, all, want)
	}
	return all
}

// erase erases a trace. A pending one must need force.
func (e *env[Tx]) erase(t erasure.Trace, pending bool) {
	e.Helper()
	if pending {
		e.refused("Erase without force", erasure.ErrPending, func() error {
			_, err := e.eraser().Erase(e.ctx, t, false, someone)
			return err
		})
	}
	if discarded := get(e, "Erase", func() (bool, error) { return e.eraser().Erase(e.ctx, t, pending, someone) }); discarded != pending || pending != (t.Pending != "") {
		e.Errorf("Erase of %+v returned discarded = %v, want it pending and discarded: %v", t, discarded, pending)
	}
}

// wantGone checks that a message can be neither restored nor applied.
func (e *env[Tx]) wantGone(id string) {
	e.Helper()
	e.traces(erasure.Query{ID: id}, 0)
	e.refused("Restore of "+id, yekbar.ErrNotDiscarded, func() error { return e.backend.Restore(e.ctx, suite, id, someone) })
	if got, err := e.tryParked(id, "unwanted"); err != nil || got.State != yekbar.StateDead || e.apply(id, e.adds("unwanted")) {
		e.Errorf("the erased message %q returned %s, want a dead duplicate", id, answer([]yekbar.Claimed{got}, err))
	}
}

// wantContent compares the messages whose entries in the audit log have content.
func (e *env[Tx]) wantContent(want ...string) {
	e.Helper()
	var got []string
	for _, a := range slices.Backward(e.audit(yekbar.AuditFilter{})) {
		if a.Detail != nil || len(a.Errors) > 0 {
			got = append(got, a.MessageID)
		}
	}
	if !slices.Equal(got, want) {
		e.Errorf("the audit log has content of %q, want %q", got, want)
	}
}

func (e *env[Tx]) buryAndDiscard(ids ...string) {
	e.Helper()
	for _, id := range ids {
		e.bury(id)
		e.done("Discard", func() error { return e.backend.Discard(e.ctx, suite, id, storage.AnyVersion, someone) })
	}
}

func eraseSettled[Tx any](e *env[Tx]) {
	e.eraser()
	s := e.backend
	e.applyWithResult("answered", "secret")
	e.applyWithResult("bystander", "stays")
	e.buryAndDiscard("discarded", "other")
	e.bury("forgotten")
	e.done("Forget", func() error { return s.Forget(e.ctx, suite, "forgotten", someone) })
	e.bury("corrected")
	e.done("Replay", func() error { return s.Replay(e.ctx, suite, "corrected", storage.AnyVersion, []byte("new"), someone) })
	e.applyParked("corrected", "k")
	if got := fmt.Sprint(get(e, "Keyless", func() (map[string]int, error) { return e.eraser().Keyless(e.ctx) })); got != "map[attempts:0 audit_log:2 results:2]" {
		e.Errorf("Keyless returned %s, want two entries and two results", got)
	}

	e.erase(erasure.Trace{Place: erasure.InConsumer, Consumer: suite, MessageID: "answered"}, false)
	for _, id := range []string{"discarded", "forgotten"} {
		e.erase(e.traces(erasure.Query{ID: id}, 1)[0], false)
	}
	e.erase(e.traces(erasure.Query{ID: "corrected"}, 2)[0], false) // each payload has its entry
	e.wantContent("other")
	e.wantGone("discarded")
	e.wantGone("forgotten")
	for id, want := range map[string]string{"answered": messageids.Erased, "bystander": "stays", "corrected": ""} {
		e.wantState(id, yekbar.StateApplied)
		if got, err := e.settle(claimsOf(id), e.adds("unwanted")); err != nil || string(got[0].Result) != want {
			e.Errorf("a repeat of %q returned %s, want the result %q", id, answer(got, err), want)
		}
	}
}

func erasePending[Tx any](e *env[Tx]) {
	e.eraser()
	e.bury("dead", ofKey("k\xff"))
	e.park("behind", 0, ofKey("k\xff"))
	e.traces(erasure.Query{Key: "k\xff"}, 2)
	e.mustPlan("m-1", planned("called"))
	e.beginCall("called", 0, true)
	get(e, "AddFailure", func() (storage.Attempts, error) { return e.backend.AddFailure(e.ctx, suite, "failing", "secret") })
	var actions []string
	for _, id := range []string{"dead", "called", "failing"} {
		e.erase(e.traces(erasure.Query{ID: id}, 1)[0], true)
		e.hold(e.backend, held(id, yekbar.StateParked, yekbar.ReasonDelayed)) // a worker had it in memory
		e.wantGone(id)
		actions = append(actions, "discard "+id, "erase "+id)
	}
	e.done("SetAnswer", func() error { return e.backend.SetAnswer(e.ctx, suite, "called", []byte("late")) })
	if calls := e.findCalls(suite, "called"); len(calls) > 0 {
		e.Errorf("the erased effect has the record %+v", calls)
	}
	e.wantActions(actions...)
	e.wantContent()
	e.wantDue(10, time.Hour, "behind")
}

func eraseInFlight[Tx any](e *env[Tx]) {
	r := e.eraser()
	e.park("parked", 0)
	for _, c := range []yekbar.Claim{claim("new"), parkedClaim("parked")} {
		attempt, discarded := e.startClaimInFlight(c, c.MessageID), false
		erasing := e.start(func() (_ []yekbar.Claimed, err error) {
			discarded, err = retry(e.ctx, func() (bool, error) {
				return r.Erase(e.ctx, erasure.Trace{Place: erasure.InConsumer, Consumer: suite, MessageID: c.MessageID}, true, someone)
			})
			return nil, err
		})
		e.blocked(erasing)
		attempt.release <- nil
		e.await(attempt.running, "Attempt")
		e.await(erasing, "Erase")
		if erasing.err != nil || discarded {
			e.Errorf("Erase of %q returned discarded = %v and error %v, want neither: the message was applied", c.MessageID, discarded, erasing.err)
		}
		e.wantState(c.MessageID, yekbar.StateApplied)
	}
}

func eraseOutbox[Tx any](e *env[Tx]) {
	e.eraser()
	q, long := e.backend.OutboxQueue(), strings.Repeat("€", 200)
	e.mail("m-1", letter(long, "a"), letter("dead", "a"), letter("behind", "a"), letter("discarded", "a"))
	lanes := e.leased()
	discarded := e.row("discarded", lanes)
	e.done("Discard", func() error { return q.Discard(e.ctx, discarded.Position, storage.AnyVersion, someone) })
	e.settleRows(0, true, outboxtable.Settled{Row: e.row(long, lanes), Sent: true}, outboxtable.Settled{Row: e.row("dead", lanes), Dead: true, Hold: true, Err: "secret"})
	e.traces(erasure.Query{Key: "a"}, 4)
	for _, id := range []string{long, "dead", "discarded"} {
		e.erase(e.traces(erasure.Query{ID: id}, 1)[0], id == "dead")
		e.refused("Restore", yekbar.ErrNotDiscarded, func() error { return q.Restore(e.ctx, id, someone) })
	}
	e.traces(erasure.Query{Key: "a"}, 1)
	e.wake()
	e.wantWaiting("behind")
}

// expire makes a dry run and a real one.
func (e *env[Tx]) expire(x erasure.Expiry, want int) {
	e.Helper()
	for _, x.DryRun = range []bool{true, false} {
		if copies, dead, err := x.Pass(e.ctx, e.eraser(), someone); err != nil || copies+dead != want {
			e.Errorf("the expiry %+v counted %d copies and %d dead messages, with error %v; want %d", x, copies, dead, err, want)
		}
	}
}

func expireCopies[Tx any](e *env[Tx]) {
	r := e.eraser()
	e.buryAndDiscard("old-1", "old-2", "old-3")
	e.done("Record", func() error {
		return e.backend.Record(e.ctx, yekbar.AuditEntry{Action: "import", Consumer: suite, By: someone, Detail: []byte("from where")})
	})
	e.later(2 * time.Hour)
	e.buryAndDiscard("young")
	e.expire(erasure.Expiry{Consumer: suite}, 0)
	e.expire(erasure.Expiry{Consumer: "another", Copies: time.Hour}, 0)
	get(e, "ExpireCopies", func() ([]int64, error) {
		return r.ExpireCopies(e.ctx, erasure.Step{Consumer: suite, Age: time.Hour, Limit: 1})
	})
	e.expire(erasure.Expiry{Consumer: suite, Copies: time.Hour}, 2)
	e.wantContent("", "young")
	e.wantActions("discard old-1", "discard old-2", "discard old-3", "import ", "discard young")
	e.wantGone("old-1")
}

func expireDead[Tx any](e *env[Tx]) {
	e.eraser()
	for _, reason := range []string{yekbar.ReasonConflict, yekbar.ReasonBoundary, yekbar.ReasonBeyond, yekbar.ReasonUnknown} {
		e.holdNew(reason, yekbar.StateDead, reason)
	}
	e.bury("holds", ofKey("k"))
	e.park("parked", time.Hour, ofKey("k"))
	e.mustPlan("m-1", planned("answered"))
	e.beginCall("answered", 0, true)
	e.done("SetAnswer", func() error { return e.backend.SetAnswer(e.ctx, suite, "answered", []byte("paid")) })
	e.bury("answered")
	e.buryAndDiscard("restored")
	e.park("in front", time.Hour, ofKey("other"))
	e.bury("old", ofKey("other")) // it holds its key, but nothing waits behind it
	e.later(2 * time.Hour)
	e.bury("young", ofKey("other"))
	e.done("Restore", func() error { return e.backend.Restore(e.ctx, suite, "restored", someone) })

	e.expire(erasure.Expiry{Consumer: "another", Dead: time.Hour}, 0)
	e.expire(erasure.Expiry{Consumer: suite, Dead: time.Hour}, 1)
	e.wantGone("old")
	e.wantActions("discard restored", "restore restored", "discard old", "expire old")
	e.later(2 * time.Hour)
	e.expire(erasure.Expiry{Consumer: suite, Dead: time.Hour}, 2)
	e.wantHeld(8)
}
