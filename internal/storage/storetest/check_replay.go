package storetest

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func replayChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "replays: the audit log keeps erased errors, and is filtered", run: auditHistory[Tx]},
		{name: "replays: a second death has another time and version", run: secondDeath[Tx]},
		{name: "replays: only messages that are dead as they were read are replayed", run: replayUnchanged[Tx], single: true},
		{name: "replays: a batch that is sent again changes nothing more", run: replayOnce[Tx]},
		{name: "replays: the pace spreads all parts, oldest first", run: replayPace[Tx]},
		{name: "replays: a stop makes only untried messages dead again", run: replayStop[Tx], single: true},
		{name: "replays: a stop leaves out messages that workers still handle", run: stopInFlight[Tx]},
		{name: "replays: the progress counts only what came of this batch", run: replayProgress[Tx]},
	}
}

// buryAll holds new messages as dead, in this order.
func (e *env[Tx]) buryAll(ids ...string) {
	e.Helper()
	for _, id := range ids {
		e.bury(id)
	}
}

// bulk returns a replay of held messages as they are now.
func (e *env[Tx]) bulk(batch string, every time.Duration, ids ...string) storage.BulkReplay {
	e.Helper()
	r := storage.BulkReplay{Batch: batch, Consumer: suite, Every: every, Messages: map[string]yekbar.Version{}}
	for _, id := range ids {
		h := e.one(id)
		r.Messages[id], r.End = storage.HoldVersion(h), max(r.End, h.Position)
	}
	return r
}

func (e *env[Tx]) wantReplayed(r storage.BulkReplay, want ...string) {
	e.Helper()
	got := get(e, "ReplayMany", func() ([]string, error) { return e.backend.ReplayMany(e.ctx, r, someone) })
	if !slices.Equal(got, want) {
		e.Errorf("ReplayMany of batch %q returned %q, want %q", r.Batch, got, want)
	}
}

// wantStopped stops messages of a batch.
func (e *env[Tx]) wantStopped(batch string, ids []string, want ...string) {
	e.Helper()
	got := get(e, "StopReplay", func() ([]string, error) { return e.backend.StopReplay(e.ctx, batch, ids, someone) })
	slices.Sort(got)
	if !slices.Equal(got, want) {
		e.Errorf("StopReplay of batch %q returned %q, want %q", batch, got, want)
	}
}

func (e *env[Tx]) progress(f storage.ReplayFilter) []storage.ReplayProgress {
	e.Helper()
	return get(e, "Replays", func() ([]storage.ReplayProgress, error) { return e.backend.Replays(e.ctx, f) })
}

func auditHistory[Tx any](e *env[Tx]) {
	s := e.backend
	actions := map[string]func(id string) error{
		"replay":  func(id string) error { return s.Replay(e.ctx, suite, id, storage.AnyVersion, nil, someone) },
		"discard": func(id string) error { return s.Discard(e.ctx, suite, id, storage.AnyVersion, someone) },
		"forget":  func(id string) error { return s.Forget(e.ctx, suite, id, someone) },
	}
	actions["done"] = func(id string) error {
		return e.backend.EffectDone(e.ctx, suite, id, storage.AnyVersion, []byte("answer"), someone)
	}
	actions["again"] = func(id string) error {
		return e.backend.RepeatEffect(e.ctx, suite, id, storage.AnyVersion, "", someone)
	}
	e.bury("bulk")
	before := map[string]*yekbar.HeldMessage{"bulk": e.one("bulk")}
	e.wantReplayed(e.bulk("b-1", 0, "bulk"), "bulk")
	for id, act := range actions {
		e.bury(id)
		before[id] = e.one(id)
		e.done(id, func() error { return act(id) })
	}
	for id, h := range before {
		got := e.audit(yekbar.AuditFilter{Consumer: suite, MessageID: id, NoDetail: true})
		if len(got) != 1 || got[0].Detail != nil || !slices.Equal(got[0].Errors, h.Errors) || got[0].Attempts != h.Attempts || !got[0].HeldAt.Equal(h.At) || got[0].HeldAs != h.Reason {
			e.Errorf("the audit log has %d entries about %q, want one without Detail, and with the errors, attempts, time and reason that the message had", len(got), id)
		}
	}
	if got := e.audit(yekbar.AuditFilter{Batch: "b-1"}); len(got) != 1 || got[0].MessageID != "bulk" || got[0].Batch != "b-1" || got[0].Action != "replay" || got[0].By != someone || got[0].Detail != nil {
		e.Errorf("the audit log has %d entries of the batch, want only the replay of its message", len(got))
	}
	e.done("Record", func() error {
		return s.Record(e.ctx, yekbar.AuditEntry{Action: "show", Consumer: suite, MessageID: "discard", By: someone})
	})
	e.done("Restore after a look at the message", func() error { return e.backend.Restore(e.ctx, suite, "discard", someone) })
}

func secondDeath[Tx any](e *env[Tx]) {
	e.bury("m-1")
	e.later(time.Hour)
	first := e.one("m-1")
	e.done("Replay", func() error {
		return e.backend.Replay(e.ctx, suite, "m-1", first.Version+storage.HoldVersion(first), nil, someone)
	})
	e.bury("m-1") // it is parked, as most messages are before they die
	second := e.one("m-1")
	if second.At.Sub(first.At) < 30*time.Minute || second.Position != first.Position {
		e.Errorf("a message died at %v, and an hour later at %v; want the time of each death, and the same position", first.At, second.At)
	}
	for _, v := range []yekbar.Version{storage.HoldVersion(first), first.Version + storage.HoldVersion(first)} {
		e.refused("Discard in the version of the first death", yekbar.ErrChanged, func() error {
			return e.backend.Discard(e.ctx, suite, "m-1", v, someone)
		})
	}
}

func replayUnchanged[Tx any](e *env[Tx]) {
	s := e.backend
	e.buryAll("z", "died again", "discarded", "a", "not chosen")
	e.park("parked", 10*time.Hour)
	e.holdNew("conflict", yekbar.StateDead, yekbar.ReasonConflict)
	e.holdNew("undecodable", yekbar.StateDead, yekbar.ReasonUndecodable)
	e.later(time.Hour)
	r := e.bulk("b-1", 0, "z", "died again", "discarded", "a", "parked", "conflict", "undecodable")
	e.done("Replay", func() error { return e.backend.Replay(e.ctx, suite, "died again", storage.AnyVersion, nil, someone) })
	e.bury("died again")
	e.done("Discard", func() error { return e.backend.Discard(e.ctx, suite, "discarded", storage.AnyVersion, someone) })
	if _, err := s.ReplayMany(e.ctx, r, yekbar.Actor{}); err == nil {
		e.Error("ReplayMany without a name and a reason returned no error, want one")
	}
	e.wantReplayed(r, "z", "a")
	e.wantActions("replay died again", "discard discarded", "replay z", "replay a")
	want := held("z", yekbar.StateParked, yekbar.ReasonReplayed)
	want.Errors = nil
	want.Attempts = 0
	e.wantWhole(e.one("z"), want)
	e.wantState("not chosen", yekbar.StateDead)
	e.later(time.Second)
	e.wantDue(1, time.Hour, "z")
	e.applyParked("a", "n")

	chosen := e.bulk("b-2", 0, "conflict", "undecodable")
	chosen.Conflicts = true
	e.wantReplayed(chosen, "conflict")
}

func replayOnce[Tx any](e *env[Tx]) {
	s := e.backend
	e.buryAll("m-1", "m-2", "m-3", "m-4")
	r := e.bulk("b-1", 0, "m-1", "m-2")
	r.End = e.one("m-3").Position
	var group sync.WaitGroup
	results, errs := make([][]string, 4), make([]error, 4)
	for i := range results {
		group.Go(func() {
			results[i], errs[i] = retry(e.ctx, func() ([]string, error) { return s.ReplayMany(e.ctx, r, someone) })
		})
	}
	group.Wait()
	if got, err := slices.Concat(results...), errors.Join(errs...); err != nil || !slices.Equal(got, []string{"m-1", "m-2"}) {
		e.Errorf("four equal calls of ReplayMany returned %q and error %v, want each message once", got, err)
	}
	e.bury("m-1")
	e.wantReplayed(e.bulk("b-1", 0, "m-1", "m-3", "m-4"), "m-3")
	e.wantActions("replay m-1", "replay m-2", "replay m-3")
	r.Consumer = "other"
	if _, err := s.ReplayMany(e.ctx, r, someone); err == nil {
		e.Error("ReplayMany of another consumer's batch returned no error, want one")
	}
}

func replayPace[Tx any](e *env[Tx]) {
	ids := []string{"d", "c", "b", "a"}
	e.buryAll(ids...)
	first := e.bulk("b-1", time.Hour, "d", "c")
	first.End = e.one("a").Position
	e.wantReplayed(first, "d", "c")
	e.wantReplayed(e.bulk("b-1", time.Hour, "b", "a"), "b", "a")
	if all := e.progress(storage.ReplayFilter{}); len(all) != 1 || !all[0].EndsAt.Equal(e.one("a").Due) {
		e.Errorf("Replays returned %+v, want one batch that ends at %v", all, e.one("a").Due)
	}
	e.later(time.Minute)
	for _, id := range ids {
		e.wantDue(10, 10*time.Hour, id)
		e.later(time.Hour)
	}
}

func replayStop[Tx any](e *env[Tx]) {
	s, ids := e.backend, []string{"leased", "put back", "replayed later", "made due", "untried"}
	e.buryAll(ids...)
	e.bury("left over")
	e.later(time.Hour)
	before := e.one("untried")
	r := e.bulk("b-1", time.Hour, ids...)
	r.End = e.one("left over").Position
	e.wantReplayed(r, ids...)
	e.wantDue(10, time.Hour, "leased")
	for _, id := range []string{"leased", "made due"} {
		e.done("MakeDue", func() error { return e.backend.MakeDue(e.ctx, suite, id, storage.AnyVersion, someone) })
	}
	e.wantHold(e.one("put back"))
	e.bury("replayed later")
	e.wantReplayed(e.bulk("b-2", 0, "replayed later"), "replayed later")

	want := []string{"made due", "untried"}
	if got := get(e, "Untried", func() ([]string, error) { return s.Trail().Untried(e.ctx, "b-1", ids) }); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		e.Errorf("Untried returned %q, want %q", got, want)
	}
	e.wantStopped("b-1", ids, want...)
	e.wantStopped("b-1", ids)
	e.wantStopped("no-such-batch", ids)
	after := e.one("untried")
	e.wantWhole(after, before)
	if storage.HoldVersion(after) != storage.HoldVersion(before) {
		e.Errorf("a stopped message is %q, want %q as before the replay", storage.HoldVersion(after), storage.HoldVersion(before))
	}
	e.wantState("untried", yekbar.StateDead)
	e.wantState("leased", yekbar.StateParked)
	if got := e.audit(yekbar.AuditFilter{Consumer: suite, MessageID: "untried", Batch: "b-1"}); len(got) != 2 || got[0].Action != "stop" {
		e.Errorf("the audit log has %d entries about a stopped message, want its replay and its stop", len(got))
	}
	e.wantReplayed(e.bulk("b-1", 0, "untried", "left over"))
}

// A worker that has stalled may act on a lease from before the message died.
func stopInFlight[Tx any](e *env[Tx]) {
	ids := []string{"applying", "calling", "untried"}
	e.buryAll(ids...)
	e.wantReplayed(e.bulk("b-1", time.Hour, ids...), ids...)
	e.done("BeginCall", func() error {
		_, _, err := e.backend.BeginCall(e.ctx, suite, "calling", storage.AnyVersion, 0)
		return err
	})
	e.wantStopped("b-1", []string{"calling"})
	if e.hasOneWriter {
		return
	}
	attempt := e.startClaimInFlight(parkedClaim("applying"), "n")
	e.wantStopped("b-1", []string{"applying", "untried"}, "untried")
	attempt.release <- nil
	e.await(attempt.running, "the Attempt")
	e.wantState("applying", yekbar.StateApplied)
}

func replayProgress[Tx any](e *env[Tx]) {
	s, ids := e.backend, []string{"applied", "applied later", "died", "retrying", "stopped", "discarded", "waiting"}
	e.buryAll(ids...)
	e.wantReplayed(e.bulk("trial", 0, ids...), ids...)
	e.applyParked("applied", "n")
	e.buryAll("applied later", "died", "discarded")
	e.park("retrying", time.Hour)
	e.wantStopped("trial", []string{"stopped"}, "stopped")
	e.done("Discard", func() error { return s.Discard(e.ctx, suite, "discarded", storage.AnyVersion, someone) })
	e.done("Record", func() error {
		return s.Record(e.ctx, yekbar.AuditEntry{Action: "show", Consumer: suite, MessageID: "applied", By: someone})
	})
	consumer := suite
	want := func(f storage.ReplayFilter, batch string, counts [6]int) {
		e.Helper()
		all := e.progress(f)
		if len(all) != 1 || all[0].First.Batch != batch || all[0].First.By != someone || all[0].Consumer != consumer {
			e.Fatalf("Replays(%+v) returned %+v, want batch %q of consumer %q", f, all, batch, consumer)
		}
		if p := all[0]; [6]int{p.Applied, p.Waiting, p.Retrying, p.Died, p.Stopped, p.Other} != counts {
			e.Errorf("the progress is %+v, want %v applied, waiting, retrying, died, stopped and other messages", p, counts)
		}
	}
	e.wantReplayed(e.bulk("rest", 0, "applied later", "stopped"), "applied later", "stopped")
	e.applyParked("applied later", "n")
	e.applyParked("stopped", "n")
	want(storage.ReplayFilter{Batch: "trial"}, "trial", [6]int{1, 1, 1, 2, 1, 1})
	want(storage.ReplayFilter{Consumer: suite, Limit: 1}, "rest", [6]int{2})
	if all := slices.Concat(e.progress(storage.ReplayFilter{Consumer: "other"}), e.progress(storage.ReplayFilter{Batch: "TRIAL"})); len(all) != 0 {
		e.Errorf("Replays returned %+v for another consumer and another batch, want nothing", all)
	}
	consumer = "renamed"
	e.done("Register", func() error {
		return e.backend.Register(e.ctx, storage.Registration{Consumer: consumer, FormerNames: []string{suite}})
	})
	want(storage.ReplayFilter{Consumer: consumer, Limit: 1}, "rest", [6]int{2})
	e.wantStopped("trial", ids, "waiting")
	want(storage.ReplayFilter{Batch: "trial"}, "trial", [6]int{1, 0, 1, 2, 2, 1})
}
