package storetest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

func outboxQueueChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "outbox: a backlog is listed with its content", run: outboxBacklog[Tx]},
		{name: "outbox: each lane has one relay, and each relay its share", run: outboxLeases[Tx], single: true},
		{name: "outbox: Wake tells whether lanes are free", run: outboxFreeLanes[Tx]},
		{name: "outbox: sent rows are deleted, or kept for a while", run: outboxSent[Tx]},
		{name: "outbox: without a lease only sent rows are recorded", run: outboxFenced[Tx]},
		{name: "outbox: without a lease no key is released", run: outboxWakeFenced[Tx]},
		{name: "outbox: a failed row holds its key", run: outboxHeld[Tx]},
		{name: "outbox: a list passes over the rows of a held key", run: outboxHeldLater[Tx]},
		{name: "outbox: a failed row without a key holds no other", run: outboxRetried[Tx]},
		{name: "outbox: a dead row holds its key, or lets it go on", run: outboxDead[Tx]},
		{name: "outbox: a held key waits for the row that failed", run: outboxHeldFor[Tx]},
		{name: "outbox: a held key goes on up to its next dead row", run: outboxDeadRows[Tx]},
		{name: "outbox: a dead row that has let its key go on doesn't hold it later", run: outboxPassedDeadRow[Tx]},
		{name: "outbox: a deleted row holds no key", run: outboxGone[Tx]},
		{name: "outbox: a retry takes no row from a relay", run: outboxRetryListed[Tx], single: true},
		{name: "outbox: a person retries and discards rows", run: outboxByHand[Tx], single: true},
		{name: "outbox: a person lists rows", run: outboxListed[Tx]},
	}
}

// lease calls Lease for a minute.
func (e *env[Tx]) lease(relay string, release ...int) outboxtable.Leases {
	e.Helper()
	return get(e, "Lease", func() (outboxtable.Leases, error) {
		return e.backend.OutboxQueue().Lease(e.ctx, relay, release, time.Minute)
	})
}

// leased leases all lanes for one relay, and returns them by number.
func (e *env[Tx]) leased() map[int]outboxtable.Lane {
	e.Helper()
	lanes := map[int]outboxtable.Lane{}
	for _, lane := range e.lease("relay").Lanes {
		lanes[lane.Number] = lane
	}
	if len(lanes) != outboxtable.Lanes {
		e.Fatalf("a relay alone has %d lanes of %d", len(lanes), outboxtable.Lanes)
	}
	return lanes
}

// settleRows calls Settle. lost is how many results Settle must not record.
func (e *env[Tx]) settleRows(lost int, keep bool, ss ...outboxtable.Settled) {
	e.Helper()
	got := get(e, "Settle", func() (int, error) { return e.backend.OutboxQueue().Settle(e.ctx, ss, keep) })
	if got != lost {
		e.Errorf("Settle did not record %d rows, want %d", got, lost)
	}
}

// row returns the waiting row of a message, as a relay with these lanes has it.
func (e *env[Tx]) row(id string, lanes map[int]outboxtable.Lane) *outboxtable.Row {
	e.Helper()
	for _, row := range e.rows() {
		if row.Message.ID == id {
			row.Lane = lanes[row.Lane.Number]
			return row
		}
	}
	e.Fatalf("message %q is not waiting to be published", id)
	return nil
}

func outboxBacklog[Tx any](e *env[Tx]) {
	q := e.backend.OutboxQueue()
	lastPosition := func() int64 {
		e.Helper()
		return get(e, "LastPosition", func() (int64, error) { return q.LastPosition(e.ctx) })
	}
	if got := lastPosition(); got != 0 {
		e.Errorf("LastPosition of an empty outbox is %d, want 0", got)
	}
	small, large := letter("a", "a"), letter("large", "b")
	small.Header = yekbar.Header{{Name: "n", Value: []byte("v")}}
	small.Subject = "s"
	large.Payload = make([]byte, 1<<20)
	e.mail("m-1", small, letter("held", "c"), letter("behind", "c"), large, letter("d", ""))
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("held", e.leased()), Hold: true, Next: time.Hour, Err: "refused"})
	last := lastPosition()
	e.mail("m-2", letter("new", "a"))
	if got := lastPosition(); got <= last {
		e.Errorf("LastPosition is %d after another message, want more than %d", got, last)
	}
	var ids []string
	after := int64(0)
	for range 10 {
		p := get(e, "NextComplete", func() (outboxtable.Page, error) { return q.NextComplete(e.ctx, allLanes(), after, last, 2) })
		for _, row := range p.Rows {
			if row.Complete && row.Message.ID == "a" && (row.Message.Subject != "s" || row.Message.Header.Get("n") != "v" || string(row.Message.Payload) != "a" || row.Lane.Number != outboxtable.LaneOf(small)) {
				e.Errorf("a complete row is %+v", row)
			}
			if (!row.Complete && len(row.Message.Payload) > 0) || row.Size < len(row.Message.Payload) {
				e.Errorf("row %q of %d bytes has a payload of %d bytes; Complete is %v", row.Message.ID, row.Size, len(row.Message.Payload), row.Complete)
			}
		}
		for _, row := range e.read(p.Rows) {
			ids = append(ids, row.Message.ID)
		}
		after = p.Last
		if !p.More {
			break
		}
	}
	if want := []string{"a", "large", "d"}; !slices.Equal(ids, want) {
		e.Errorf("the backlog has %q, want %q", ids, want)
	}
}

func outboxLeases[Tx any](e *env[Tx]) {
	tokens := map[int]int64{}
	owners := map[int]string{}
	take := func(relay string, got outboxtable.Leases, share int) {
		e.Helper()
		if got.Share != share {
			e.Errorf("relay %s has a share of %d lanes, want %d", relay, got.Share, share)
		}
		for number, owner := range owners {
			if owner == relay {
				delete(owners, number)
			}
		}
		for _, lane := range got.Lanes {
			if other, ok := owners[lane.Number]; ok {
				e.Errorf("lane %d is leased to relay %s and to relay %s", lane.Number, other, relay)
			}
			owners[lane.Number] = relay
			tokens[lane.Number] = max(tokens[lane.Number], lane.Token)
		}
	}
	numbers := func(ls []outboxtable.Lane) []int {
		var ns []int
		for _, l := range ls {
			ns = append(ns, l.Number)
		}
		return ns
	}
	a := e.lease("a")
	take("a", a, outboxtable.Lanes)
	if len(a.Lanes) != outboxtable.Lanes {
		e.Fatalf("a relay alone has %d lanes of %d", len(a.Lanes), outboxtable.Lanes)
	}
	take("b", e.lease("b"), outboxtable.Lanes/2)
	if got := e.lease("a"); !slices.Equal(numbers(got.Lanes), numbers(a.Lanes)) || got.Lanes[0].Token != a.Lanes[0].Token {
		e.Errorf("a renewal changed the lanes to %v", got.Lanes)
	}
	before := maps.Clone(tokens)
	given := numbers(a.Lanes)[:outboxtable.Lanes/2]
	take("a", e.lease("a", given...), outboxtable.Lanes/2)
	b := e.lease("b")
	take("b", b, outboxtable.Lanes/2)
	if len(b.Lanes) != outboxtable.Lanes/2 {
		e.Errorf("the second relay has %d lanes", len(b.Lanes))
	}
	for _, lane := range b.Lanes {
		if lane.Token <= before[lane.Number] {
			e.Errorf("lane %d has a new relay, and its token went from %d to %d; want a higher one", lane.Number, before[lane.Number], lane.Token)
		}
	}
	e.later(2 * time.Minute) // all leases have ended
	c := e.lease("c")
	owners = map[int]string{}
	take("c", c, outboxtable.Lanes)
	if len(c.Lanes) != outboxtable.Lanes {
		e.Errorf("after the others' leases a relay has %d lanes", len(c.Lanes))
	}
	e.done("Leave", func() error { return e.backend.OutboxQueue().Leave(e.ctx, "c") })
	if got := e.lease("d"); got.Share != outboxtable.Lanes || len(got.Lanes) != outboxtable.Lanes {
		e.Errorf("after the others left a relay has %d lanes, its share is %d", len(got.Lanes), got.Share)
	}
}

func outboxFreeLanes[Tx any](e *env[Tx]) {
	if !get(e, "Wake", func() (outboxtable.Woken, error) { return e.backend.OutboxQueue().Wake(e.ctx, allLanes()) }).FreeLanes {
		e.Fatal("Wake reports no free lanes, although no relay has a lease")
	}
	want := func(free bool, when string, lanes ...outboxtable.Lane) {
		e.Helper()
		woken := get(e, "Wake", func() (outboxtable.Woken, error) { return e.backend.OutboxQueue().Wake(e.ctx, lanes) })
		if woken.FreeLanes != free || len(woken.Rows) > 0 {
			e.Errorf("%s, FreeLanes is %v and %d rows are released; want %v and none", when, woken.FreeLanes, len(woken.Rows), free)
		}
	}
	want(false, "when one relay has all lanes", e.lease("relay").Lanes...)
	want(true, "when it has given one back", e.lease("relay", 7).Lanes...)
	e.mail("m-1", letter("a", ""))
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("a", e.leased()), Next: time.Hour, Err: "refused"})
	want(false, "for a relay without lanes")
	e.later(2 * time.Hour)
	want(true, "for a relay without lanes, after all leases have ended")
}

func sent(rows ...*outboxtable.Row) []outboxtable.Settled {
	var ss []outboxtable.Settled
	for _, row := range rows {
		ss = append(ss, outboxtable.Settled{Row: row, Sent: true})
	}
	return ss
}

func outboxSent[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a", "k"), letter("b", ""), letter("c", "k"), letter("d", ""))
	rows := e.rows()
	wrong, gone := *rows[0], *rows[1]
	wrong.Message.ID = "another"
	gone.Position += 1000
	e.settleRows(2, false, sent(&wrong, &gone)...)
	e.wantWaiting("a", "b", "c", "d")
	e.settleRows(0, false, sent(rows[0], rows[1])...)
	e.settleRows(1, false, sent(rows[0])...)
	e.settleRows(0, true, sent(rows[2], rows[3])...)
	e.wantWaiting()
	queue := e.backend.OutboxQueue()
	clean := func(keep time.Duration, want int) {
		e.Helper()
		got := get(e, "Clean", func() (int, error) {
			n, _, err := queue.Clean(e.ctx, keep, 100)
			return n, err
		})
		if got != want {
			e.Errorf("Clean(%v) deleted %d rows, want %d", keep, got, want)
		}
	}
	clean(time.Hour, 0)
	e.mail("m-2", letter("waits", ""))
	e.later(2 * time.Hour)
	if n, more, err := queue.Clean(e.ctx, time.Hour, 1); err != nil || n != 1 || !more {
		e.Errorf("Clean with limit 1: %d, %v, %v", n, more, err)
	}
	clean(time.Hour, 1)
	e.wantWaiting("waits")
}

func outboxFenced[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a", "k"), letter("b", "l"), letter("c", "m"))
	stale := e.leased()
	a, b, c := e.row("a", stale), e.row("b", stale), e.row("c", stale)
	e.later(2 * time.Minute) // the lease has ended, and no other relay has the lanes
	e.settleRows(1, false, outboxtable.Settled{Row: a, Hold: true, Next: time.Hour, Err: "late"})
	e.lease("another")
	for _, s := range []outboxtable.Settled{
		{Row: a, Hold: true, Next: time.Hour, Err: "late"}, {Row: a, Dead: true, Err: "late"}, {Row: b, Next: time.Hour, Err: "late"},
	} {
		e.settleRows(1, false, s)
	}
	e.wantWaiting("a", "b", "c")
	for _, row := range e.rows() {
		if row.Attempts != 0 {
			e.Errorf("message %q has %d attempts of a relay that had lost its lane", row.Message.ID, row.Attempts)
		}
	}
	e.settleRows(0, false, sent(c)...)
	e.wantWaiting("a", "b")
}

// The lane's new relay would not learn that the key goes on. If it had passed over the
// key's first rows, it would publish later ones before them.
func outboxWakeFenced[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"))
	first := e.row("a-1", e.leased())
	e.settleRows(0, false, outboxtable.Settled{Row: first, Hold: true, Next: time.Hour, Err: "refused"})
	e.later(2 * time.Hour)
	wantKeys := func(n int, relay string, lanes ...outboxtable.Lane) {
		e.Helper()
		woken := get(e, "Wake", func() (outboxtable.Woken, error) { return e.backend.OutboxQueue().Wake(e.ctx, lanes) })
		if len(woken.Keys) != n {
			e.Errorf("Wake released %d keys for %s, want %d", len(woken.Keys), relay, n)
		}
	}
	wantKeys(0, "a relay whose lease has ended", first.Lane)
	current := e.lease("another").Lanes
	wantKeys(0, "the lane's former relay", first.Lane)
	wantKeys(1, "the lane's new relay", current...)
}

func outboxHeld[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a-1", "a"), letter("b-1", "b"), letter("a-2", "a"), letter("a-3", "a"))
	lanes := e.leased()
	first := e.row("a-1", lanes)
	e.settleRows(0, false, outboxtable.Settled{Row: first, Hold: true, Next: time.Hour, Err: "refused\x00"})
	// A held row is not to be published: its result is not recorded.
	e.settleRows(1, false, outboxtable.Settled{Row: first, Dead: true, Err: "refused"})
	e.wantWaiting("b-1")
	e.mail("m-2", letter("a-4", "a"), letter("b-2", "b"))
	e.wantWaiting("b-1", "b-2")
	if s := e.stats(); s.Waiting != 6 || s.HeldKeys != 1 {
		e.Errorf("%+v, want 6 waiting and 1 held key", s)
	}
	e.later(2 * time.Hour)
	lanes = e.leased()
	e.wantWaiting("a-1", "b-1", "b-2")
	head := e.row("a-1", lanes)
	if head.Attempts != 1 {
		e.Errorf("the head has %d attempts, want 1", head.Attempts)
	}
	// It fails again, and holds its key again.
	e.settleRows(0, false, outboxtable.Settled{Row: head, Hold: true, Next: time.Hour, Err: "refused"})
	e.wantWaiting("b-1", "b-2")
	e.later(2 * time.Hour)
	lanes = e.leased()
	e.settleRows(0, false, sent(e.row("a-1", lanes))...)
	e.wantWaiting("b-1", "a-2", "a-3", "a-4", "b-2")
	if s := e.stats(); s.HeldKeys != 0 {
		e.Errorf("%+v, want no held key", s)
	}
}

func outboxHeldLater[Tx any](e *env[Tx]) {
	var ms []*yekbar.Message
	for i := range 20 {
		ms = append(ms, letter(fmt.Sprintf("a-%02d", i), "a"))
	}
	e.mail("m-1", append(ms, letter("b", "b"))...)
	lanes := e.leased()
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("a-00", lanes), Hold: true, Next: time.Hour, Err: "refused"})
	// Pages of 3 rows must get past the held ones to the only row of key b.
	var got []string
	after := int64(0)
	for n := 0; ; n++ {
		p := e.page(after, 3)
		for _, row := range e.read(p.Rows) {
			got = append(got, row.Message.ID)
		}
		if !p.More {
			break
		}
		if p.Last <= after || n > 50 {
			e.Fatalf("Next after position %d ended at position %d; want it to get on", after, p.Last)
		}
		after = p.Last
	}
	if !slices.Equal(got, []string{"b"}) {
		e.Errorf("the messages to be published are %q, want only b", got)
	}
}

func outboxRetried[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a", ""), letter("b", ""))
	lanes := e.leased()
	e.settleRows(0, false, outboxtable.Settled{Row: e.row("a", lanes), Next: time.Hour, Err: "refused"})
	e.wantWaiting("b")
	e.later(2 * time.Hour)
	e.wantWaiting("a", "b")
	if row := e.row("a", lanes); row.Attempts != 1 {
		e.Errorf("it has %d attempts, want 1", row.Attempts)
	}
}

func outboxDead[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"), letter("b-1", "b"), letter("b-2", "b"), letter("c", ""))
	lanes := e.leased()
	e.settleRows(0, false,
		outboxtable.Settled{Row: e.row("a-1", lanes), Dead: true, Hold: true, Err: "too large"},
		outboxtable.Settled{Row: e.row("b-1", lanes), Dead: true, Err: "too large"},
		outboxtable.Settled{Row: e.row("c", lanes), Dead: true, Err: "too large"})
	e.wantWaiting("b-2")
	e.later(1000 * time.Hour)
	e.wantWaiting("b-2")
	if s := e.stats(); s.Dead != 3 {
		e.Errorf("%+v, want 3 dead", s)
	}
}

// Rows of one key may go to several destinations. Then some are sent while another
// one fails.
func outboxHeldFor[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a-1", "a"), letter("a-2", "a"), letter("a-3", "a"), letter("a-4", "a"), letter("a-5", "a"))
	lanes := e.leased()
	refused, taken, dead := e.row("a-1", lanes), e.row("a-2", lanes), e.row("a-3", lanes)
	e.settleRows(0, false, outboxtable.Settled{Row: refused, Hold: true, Next: time.Hour, Err: "refused"})
	e.settleRows(0, false, append(sent(taken), outboxtable.Settled{Row: dead, Dead: true, Err: "too large"})...)
	e.wantWaiting()
	e.later(2 * time.Hour)
	e.wantWaiting("a-1")
	e.settleRows(0, false, sent(refused)...)
	e.wantWaiting("a-4", "a-5")
}
