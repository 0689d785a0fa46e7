package storetest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// These checks are about what people do to rows of the outbox.

func outboxDeadRows[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	var ms []*yekbar.Message
	for n := range 7 {
		ms = append(ms, letter(fmt.Sprint("a-", n), "a"))
	}
	e.mail("m-1", ms...)
	lanes := e.leased()
	var rows []*outboxtable.Row
	for _, m := range ms {
		rows = append(rows, e.row(m.ID, lanes))
	}
	byHand := func(what string, do func(context.Context, int64, yekbar.Version, yekbar.Actor) error, n int) {
		e.Helper()
		e.done(what, func() error { return do(e.ctx, rows[n].Position, storage.AnyVersion, someone) })
	}
	e.settleRows(0, false, outboxtable.Settled{Row: rows[0], Hold: true, Next: time.Hour, Err: "refused"})
	for _, n := range []int{2, 1, 3, 4} {
		e.settleRows(0, false, outboxtable.Settled{Row: rows[n], Dead: true, Hold: true, Err: "too large"})
	}
	e.wantWaiting()
	e.later(2 * time.Hour)
	lanes = e.leased()
	e.wantWaiting("a-0") // a dead row after it does not hold it
	e.settleRows(0, false, sent(rows[0])...)
	e.wantWaiting()
	byHand("Retry", q.Retry, 3)
	byHand("Discard", q.Discard, 2)
	e.wantWaiting()
	byHand("Retry", q.Retry, 1)
	e.wantWaiting("a-1")
	e.settleRows(0, false, sent(e.row("a-1", lanes))...)
	e.wantWaiting("a-3")
	e.settleRows(0, false, sent(rows[3])...)
	e.wantWaiting()
	e.later(1000 * time.Hour)
	e.wantWaiting()
	// A relay that has lost its lane reports that the last one was sent.
	e.settleRows(0, true, sent(rows[4])...)
	e.wantWaiting("a-5", "a-6")
	if s := e.stats(); s.HeldKeys != 0 || s.Dead != 0 {
		e.Errorf("%+v, want no held key and nothing dead", s)
	}
}

// Such rows come from relays with GoOn, and from before schema version 12.
func outboxPassedDeadRow[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	e.mail("m-1", letter("passed", "a"), letter("holds", "a"), letter("behind", "a"))
	lanes := e.leased()
	holds := e.row("holds", lanes)
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("passed", lanes), Dead: true, Err: "too large"})
	e.settleRows(0, false, outboxtable.Settled{Row: holds, Dead: true, Hold: true, Err: "too large"})
	e.wantWaiting()

	e.done("Retry", func() error { return q.Retry(e.ctx, holds.Position, storage.AnyVersion, someone) })
	e.wantWaiting("holds")
	e.settleRows(0, false, sent(holds)...)
	e.wantWaiting("behind")
}

// A relay that has listed a row takes it for gone if Read leaves it out, and goes on with
// the next one of its key.
func outboxRetryListed[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"))
	lanes := e.leased()
	first := e.row("a-1", lanes)
	e.settleRows(0, false, outboxtable.Settled{Row: first, Hold: true, Err: "refused"})
	e.wantWaiting("a-1")
	e.done("Retry", func() error { return q.Retry(e.ctx, first.Position, storage.AnyVersion, someone) })
	if rows, err := e.backend.OutboxQueue().Read(e.ctx, []*outboxtable.Row{first}); err != nil || len(rows) != 1 {
		e.Errorf("after Retry of a listed row of a held key, Read returns %d rows and %v; want that row", len(rows), err)
	}
}

func outboxGone[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"), letter("b-1", "b"), letter("b-2", "b"))
	lanes := e.leased()
	for _, s := range []outboxtable.Settled{
		{Row: e.row("a-1", lanes), Hold: true, Dead: true, Err: "too large"},
		{Row: e.row("b-1", lanes), Hold: true, Next: 1000 * time.Hour, Err: "refused"},
	} {
		e.done("Discard", func() error { return q.Discard(e.ctx, s.Position, storage.AnyVersion, someone) })
		e.settleRows(1, false, s)
	}
	e.wantWaiting("a-2", "b-2")
	if s := e.stats(); s.HeldKeys != 0 {
		e.Errorf("%+v, want no held key", s)
	}
}

func outboxByHand[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"), letter("b-1", "b"), letter("b-2", "b"), letter("c", ""))
	lanes := e.leased()
	a, b, c := e.row("a-1", lanes), e.row("b-1", lanes), e.row("c", lanes)
	e.done("Retry of a waiting row", func() error { return q.Retry(e.ctx, a.Position, storage.AnyVersion, someone) })
	if p := e.page(0, 10); len(p.Rows) != 5 {
		e.Errorf("after Retry of one of 5 waiting rows %d are listed, want 5: later rows of its key could overtake it", len(p.Rows))
	}
	e.settleRows(0, false,
		outboxtable.Settled{Row: a, Dead: true, Hold: true, Err: "too large"},
		outboxtable.Settled{Row: b, Dead: true, Hold: true, Err: "too large"},
		outboxtable.Settled{Row: c, Dead: true, Err: "too large"})
	e.wantWaiting()
	for _, by := range []yekbar.Actor{{}, {Name: "someone"}, {Reason: "because"}} {
		if q.Retry(e.ctx, a.Position, storage.AnyVersion, by) == nil || q.Discard(e.ctx, a.Position, storage.AnyVersion, by) == nil {
			e.Errorf("a change by %+v was made", by)
		}
	}
	e.refused("Retry of a row that does not exist", outboxtable.ErrNoRow, func() error { return q.Retry(e.ctx, c.Position+1000, storage.AnyVersion, someone) })
	seenDead := (&outboxtable.Row{State: outboxtable.Dead}).Version()
	e.done("Retry", func() error { return q.Retry(e.ctx, a.Position, seenDead, someone) })
	e.refused("Discard of a dead row that a colleague has retried", yekbar.ErrChanged, func() error { return q.Discard(e.ctx, a.Position, seenDead, someone) })
	e.wantWaiting("a-1")
	if row := e.row("a-1", lanes); row.Attempts != 0 {
		e.Errorf("a retried row has %d attempts", row.Attempts)
	}
	e.done("Discard", func() error { return q.Discard(e.ctx, b.Position, storage.AnyVersion, someone) })
	e.done("Retry", func() error { return q.Retry(e.ctx, c.Position, storage.AnyVersion, someone) })
	e.wantWaiting("a-1", "b-2", "c")
	e.settleRows(0, false, sent(e.row("a-1", lanes))...)
	e.wantWaiting("a-2", "b-2", "c")
	e.refused("Discard of a discarded row", outboxtable.ErrNoRow, func() error { return q.Discard(e.ctx, b.Position, storage.AnyVersion, someone) })
	e.wantActionsOf("", "outbox-retry a-1", "outbox-retry a-1", "outbox-discard b-1", "outbox-retry c")
}

func outboxListed[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"), letter("b", "b"), letter("c", ""))
	other := letter("d", "")
	other.Topic = "invoices"
	e.mail("m-2", other)
	lanes := e.leased()
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("a-1", lanes), Hold: true, Next: time.Hour, Err: "refused"})
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("b", lanes), Dead: true, Err: "too large"})
	e.settleRows(0, true, sent(e.row("c", lanes))...)
	list := func(f outboxtable.Filter) []string {
		e.Helper()
		var ids []string
		for row, err := range q.Rows(e.ctx, f) {
			if err != nil {
				e.Fatalf("Rows(%+v): %v", f, err)
			}
			ids = append(ids, row.Message.ID)
			switch row.Message.ID {
			case "a-1":
				if !row.Held || row.State != outboxtable.Waiting || row.Attempts != 1 || !slices.Equal(row.Errors, []string{"refused"}) || row.Due.IsZero() {
					e.Errorf("the failed row is %+v", row)
				}
			case "a-2":
				if !row.Held || row.State != outboxtable.Waiting || row.AddedAt.IsZero() {
					e.Errorf("the row behind is %+v", row)
				}
			case "b":
				if row.State != outboxtable.Dead || row.Held {
					e.Errorf("the dead row is %+v", row)
				}
			case "c":
				if row.State != outboxtable.Sent || row.SentAt.IsZero() {
					e.Errorf("the sent row is %+v", row)
				}
			}
		}
		return ids
	}
	after := int64(0)
	for row, err := range q.Rows(e.ctx, outboxtable.Filter{Limit: 2}) {
		if err != nil {
			e.Fatalf("Rows: %v", err)
		}
		after = row.Position
	}
	for _, c := range []struct {
		f    outboxtable.Filter
		want []string
	}{
		{outboxtable.Filter{}, []string{"a-1", "a-2", "b", "c", "d"}},
		{outboxtable.Filter{Topic: "invoices"}, []string{"d"}},
		{outboxtable.Filter{OrderingKey: "a"}, []string{"a-1", "a-2"}},
		{outboxtable.Filter{State: outboxtable.Waiting}, []string{"a-1", "a-2", "d"}},
		{outboxtable.Filter{State: outboxtable.Dead}, []string{"b"}},
		{outboxtable.Filter{State: outboxtable.Sent}, []string{"c"}},
		{outboxtable.Filter{Limit: 2}, []string{"a-1", "a-2"}},
		{outboxtable.Filter{After: after, Limit: 2}, []string{"b", "c"}},
	} {
		if got := list(c.f); !slices.Equal(got, c.want) {
			e.Errorf("Rows(%+v) gave %q, want %q", c.f, got, c.want)
		}
	}

	// A row that waits for its next attempt is scheduled, unless it holds its ordering key.
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("d", lanes), Next: time.Hour, Err: "refused"})
	if got, want := list(outboxtable.Filter{State: outboxtable.Scheduled}), []string{"d"}; !slices.Equal(got, want) {
		e.Errorf("Rows with the State Scheduled gave %q, want %q", got, want)
	}
	if s := e.stats(); s.Scheduled != 1 || s.Retrying != 1 {
		e.Errorf("%+v, want 1 scheduled row, which is retrying", s)
	}
}
