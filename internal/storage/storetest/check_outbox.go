package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

func outboxChecks[Tx any]() []check[Tx] {
	return []check[Tx]{
		{name: "outbox: messages are added if, and only if, the transaction commits", run: outboxCommits[Tx], single: true},
		{name: "outbox: messages in a transaction that the store did not begin", run: outboxForeign[Tx], single: true},
		{name: "outbox: a transaction can't give one ID to two messages", run: outboxReusedID[Tx], single: true},
		{name: "outbox: a message comes back unchanged", run: outboxWhole[Tx]},
		{name: "outbox: a message may have any time", run: outboxTimes[Tx]},
		{name: "outbox: a lower position that commits later is found", run: outboxLate[Tx]},
		{name: "outbox: a page has the next rows of its lanes, in order", run: outboxPages[Tx]},
		{name: "outbox: a listed row names the previous one of its key", run: outboxBefore[Tx]},
		{name: "outbox: a scheduled message waits until its time", run: outboxScheduled[Tx]},
		{name: "outbox: only the database's clock measures a delay", run: outboxDelayed[Tx]},
		{name: "outbox: adding in order waits for other transactions of the key", run: outboxOrdered[Tx]},
		{name: "outbox: a message from SQL joins its transaction and its key", run: outboxSQLCommits[Tx], single: true},
		{name: "outbox: SQL and Go wait for each other when they add in order", run: outboxSQLOrdered[Tx]},
		{name: "the installation's ID never changes", run: outboxInstallation[Tx]},
		{name: "outbox: adding to an ended transaction fails", run: outboxDone[Tx]},
		{name: "outbox: a commit with messages rings the bell", run: outboxRings[Tx]},
	}
}

// allLanes returns all lanes with the token 0, which is enough for listing rows.
func allLanes() []outboxtable.Lane {
	ls := make([]outboxtable.Lane, outboxtable.Lanes)
	for i := range ls {
		ls[i].Number = i
	}
	return ls
}

// letter returns a message with an ordering key. Its payload is its ID.
func letter(id, key string) *yekbar.Message {
	return &yekbar.Message{ID: id, Topic: "orders", OrderingKey: key, Payload: []byte(id)}
}

// posts returns a handler that adds the messages.
func (e *env[Tx]) posts(ms ...*yekbar.Message) body[Tx] {
	return func(ctx context.Context, tx Tx, _ []int) error {
		return e.post(ctx, tx, outboxtable.Addition{Messages: ms})
	}
}

func (e *env[Tx]) post(ctx context.Context, tx Tx, a outboxtable.Addition) error {
	session, err := storage.Bind(e.Store, tx)
	if err != nil {
		return err
	}
	return session.AddOutbox(ctx, a)
}

// mail applies a message of that name, whose handler adds the messages.
func (e *env[Tx]) mail(name string, ms ...*yekbar.Message) {
	e.Helper()
	e.apply(name, e.posts(ms...))
}

// page calls Next for all lanes.
func (e *env[Tx]) page(after int64, limit int) outboxtable.Page {
	e.Helper()
	return e.pageOf(allLanes(), after, limit)
}

func (e *env[Tx]) pageOf(lanes []outboxtable.Lane, after int64, limit int) outboxtable.Page {
	e.Helper()
	return get(e, "Next", func() (outboxtable.Page, error) { return e.backend.OutboxQueue().Next(e.ctx, lanes, after, limit) })
}

// wake calls Wake for all lanes until nothing more is due.
func (e *env[Tx]) wake() (woken outboxtable.Woken) {
	e.Helper()
	for range 100 {
		w := get(e, "Wake", func() (outboxtable.Woken, error) { return e.backend.OutboxQueue().Wake(e.ctx, allLanes()) })
		if len(w.Rows)+len(w.Keys) == 0 {
			return woken
		}
		woken.Rows, woken.Keys = append(woken.Rows, w.Rows...), append(woken.Keys, w.Keys...)
	}
	e.Fatal("Wake released rows 100 times; want it to end when none is due")
	return woken
}

// read calls Read.
func (e *env[Tx]) read(listed []*outboxtable.Row) []*outboxtable.Row {
	e.Helper()
	return get(e, "Read", func() ([]*outboxtable.Row, error) { return e.backend.OutboxQueue().Read(e.ctx, listed) })
}

// waiting returns the message IDs of all rows that are to be published.
func (e *env[Tx]) waiting() []string {
	e.Helper()
	rows := e.rows()
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = row.Message.ID
	}
	return ids
}

// rows returns all rows that are to be published.
func (e *env[Tx]) rows() []*outboxtable.Row {
	e.Helper()
	e.wake()
	var rows []*outboxtable.Row
	after := int64(0)
	for range 1000 {
		p := e.page(after, 100)
		rows = append(rows, e.read(p.Rows)...)
		if !p.More {
			return rows
		}
		after = p.Last
	}
	e.Fatal("Next returned More 1000 times; want it to reach the end")
	return nil
}

func (e *env[Tx]) wantWaiting(want ...string) {
	e.Helper()
	if got := e.waiting(); !slices.Equal(got, want) {
		e.Errorf("the messages to be published are %q, want %q", got, want)
	}
}

func outboxCommits[Tx any](e *env[Tx]) {
	_, err := e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, fresh []int) error {
		return errors.Join(e.posts(letter("a", ""))(ctx, tx, fresh), errBusiness)
	})
	e.wantError(err, errBusiness)
	e.wantWaiting()
	e.mail("m-1", letter("b", "k"), letter("c", "k"), letter("d", ""))
	e.wantWaiting("b", "c", "d")
	if e.apply("m-1", e.posts(letter("again", ""))) {
		e.Error("a repeated message was applied again")
	}
	e.wantWaiting("b", "c", "d")
}

func outboxForeign[Tx any](e *env[Tx]) {
	for _, commit := range []bool{false, true} {
		e.inUsers(commit, func(tx Tx, _ yekbar.Session) {
			if err := e.post(e.ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter("a", "k"), letter("b", "")}}); err != nil {
				e.Fatalf("AddOutbox in a transaction that the store did not begin: %v", err)
			}
		})
		if !commit {
			e.wantWaiting()
		}
	}
	e.wantWaiting("a", "b")
}

func outboxReusedID[Tx any](e *env[Tx]) {
	box, err := outbox.New(e.Store, outbox.Config{})
	if err != nil {
		e.Fatalf("outbox.New: %v", err)
	}

	first := func() *yekbar.Message {
		return &yekbar.Message{ID: "é", Topic: "orders.\xff", Type: "placed\x00", Subject: "s", OrderingKey: "k"}
	}
	addBoth := func(ctx context.Context, tx Tx, _ []int) error {
		if err := box.Add(ctx, tx, first()); err != nil {
			return err
		}

		// Add compares with what it finds. If that differed, a message would pass for another one.
		session, err := e.Store.Bind(tx)
		if err != nil {
			return err
		}
		found, err := session.(storage.Session).FindAdded(ctx, first())
		if err != nil {
			return err
		}
		if want := first(); len(found) != 1 || found[0].Type != want.Type || found[0].Subject != want.Subject || found[0].OrderingKey != want.OrderingKey || len(found[0].Payload) > 0 {
			e.Errorf("FindAdded returns %+v, want only %+v", found, want)
		}

		other := first()
		other.Payload = []byte("milk")
		if err := box.Add(ctx, tx, other); !yekbar.IsPermanent(err) {
			e.Errorf("another message with the same ID got the error %v, want a permanent one", err)
		}
		return nil
	}

	e.inUsers(false, func(tx Tx, _ yekbar.Session) {
		if err := addBoth(e.ctx, tx, nil); err != nil {
			e.Fatalf("in a transaction that the store did not begin: %v", err)
		}
	})
	if _, err := e.Store.Attempt(e.ctx, e.claimBy("sender", "m-1"), addBoth); err != nil {
		e.Fatalf("Attempt: %v", err)
	}
	e.wantWaiting("é")
}

func outboxWhole[Tx any](e *env[Tx]) {
	want := []*yekbar.Message{
		{
			ID: "é \x00|1", Source: "/shop", Type: "accepted", Subject: "s", Topic: "orders.\xff", OrderingKey: "k\x00",
			Time:   time.Date(2026, 12, 1, 10, 0, 0, 123456789, time.FixedZone("", 3600)),
			Header: yekbar.Header{{Name: "b", Value: []byte{0xff, 0}}, {Name: "a", Value: []byte("1")}, {Name: "b", Value: nil}},
		},
		{ID: "2", Topic: "t", Payload: []byte{}},
		{ID: "3", Topic: "t", Payload: bytes.Repeat([]byte{0, 0xff}, 100_000)},
	}
	want[0].Payload = []byte("\x00payload")
	e.mail("m-1", want...)
	got := e.rows()
	if len(got) != len(want) {
		e.Fatalf("%d rows, want %d", len(got), len(want))
	}
	for i, row := range got {
		m, w := row.Message, want[i]
		same := m.ID == w.ID && m.Source == w.Source && m.Type == w.Type && m.Subject == w.Subject && m.Topic == w.Topic &&
			m.OrderingKey == w.OrderingKey && m.Time.Equal(w.Time) && bytes.Equal(m.Payload, w.Payload) &&
			slices.EqualFunc(m.Header, w.Header, func(a, b yekbar.HeaderField) bool {
				return a.Name == b.Name && bytes.Equal(a.Value, b.Value)
			})
		if !same || row.Attempts != 0 || row.Lane.Number != outboxtable.LaneOf(w) {
			e.Errorf("row %d is %+v, want the message %+v", i, row, w)
		}
	}
}

func outboxTimes[Tx any](e *env[Tx]) {
	times := oddTimes()
	var ms []*yekbar.Message
	for id, at := range times {
		m := letter(id, "")
		m.Time = at
		ms = append(ms, m)
	}
	e.mail("m-1", append(ms, letter("another", ""))...)
	rows := e.rows()
	if len(rows) != len(times)+1 {
		e.Errorf("%d messages are to be published, want %d", len(rows), len(times)+1)
	}
	for _, row := range rows {
		e.wantTime(row.Message.ID, row.Message.Time, times[row.Message.ID])
	}
}

func outboxLate[Tx any](e *env[Tx]) {
	e.needLockWait()
	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Begin: %v", err)
	}
	err = e.post(e.ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter("late", "k")}})
	if err == nil {
		e.mail("m-1", letter("soon", "k"))
		e.wantWaiting("soon")
	}
	if err := errors.Join(err, end(e.ctx, err == nil)); err != nil {
		e.Fatalf("the transaction that the store did not begin: %v", err)
	}
	e.wantWaiting("late", "soon")
}

func outboxPages[Tx any](e *env[Tx]) {
	var ms []*yekbar.Message
	var ids []string
	lanes := map[int][]string{}
	for i := range 20 {
		m := letter(fmt.Sprintf("m-%02d", i), fmt.Sprint("key-", i%5))
		ms, ids = append(ms, m), append(ids, m.ID)
		lanes[outboxtable.LaneOf(m)] = append(lanes[outboxtable.LaneOf(m)], m.ID)
	}
	e.mail("m-1", ms...)
	var got []string
	after := int64(0)
	for n := 0; ; n++ {
		p := e.page(after, 6)
		if len(p.Rows) > 6 || n > 20 {
			e.Fatalf("page %d has %d rows, want at most 6, and at most 20 pages", n, len(p.Rows))
		}
		for _, row := range p.Rows {
			if row.Position <= after {
				e.Errorf("position %d was listed after %d", row.Position, after)
			}
			after = row.Position
			if row.Message.Payload != nil || row.Size < 4 || row.Message.OrderingKey == "" {
				e.Errorf("a listed row is %+v", row)
			}
		}
		for _, row := range e.read(p.Rows) {
			got = append(got, row.Message.ID)
		}
		if p.Last < after {
			e.Errorf("Page.Last is %d, and the page has position %d", p.Last, after)
		}
		if !p.More {
			break
		}
	}
	if !slices.Equal(got, ids) {
		e.Errorf("pages of 6 gave %q, want %q", got, ids)
	}
	for lane, want := range lanes {
		p := e.pageOf([]outboxtable.Lane{{Number: lane, Token: 7}}, 0, 100)
		var got []string
		for _, row := range e.read(p.Rows) {
			got = append(got, row.Message.ID)
			if row.Lane != (outboxtable.Lane{Number: lane, Token: 7}) {
				e.Errorf("a row of lane %d has %+v", lane, row.Lane)
			}
		}
		if !slices.Equal(got, want) {
			e.Errorf("lane %d gave %q, want %q", lane, got, want)
		}
	}
	if p := e.pageOf(nil, 0, 100); len(p.Rows) > 0 {
		e.Errorf("no lanes gave %d rows", len(p.Rows))
	}
}

// outboxBefore checks Row.Before. By it a relay notices that an earlier row of the
// key was committed after it had passed its position.
func outboxBefore[Tx any](e *env[Tx]) {
	e.mail("m-1", letter("a-1", "a"), letter("b-1", "b"), letter("c-1", ""), letter("a-2", "a"), letter("c-2", ""), letter("a-3", "a"))
	rows := e.rows()
	at := map[string]int64{"": 0}
	for _, row := range rows {
		at[row.Message.ID] = row.Position
	}
	want := map[string]string{"a-2": "a-1", "a-3": "a-2"}
	check := func(rows []*outboxtable.Row) {
		e.Helper()
		for _, row := range rows {
			if row.Before != at[want[row.Message.ID]] {
				e.Errorf("Before of %s is %d, want %d (%q)", row.Message.ID, row.Before, at[want[row.Message.ID]], want[row.Message.ID])
			}
		}
	}
	check(rows)
	check(e.read(e.page(rows[0].Position, 100).Rows))
	e.settleRows(0, false, sent(rows[3])...)
	want["a-3"] = "a-1"
	check(e.rows())
	check(e.read(e.page(rows[3].Position, 100).Rows))
	lane := rows[0].Lane
	p := get(e, "NextOf", func() (outboxtable.Page, error) {
		return e.backend.OutboxQueue().NextOf(e.ctx, lane, "a", rows[0].Position, 1)
	})
	if len(p.Rows) != 1 || p.Rows[0].Message.Topic != "orders" || p.Rows[0].Position != at["a-3"] || p.Last != at["a-3"] || p.Rows[0].Lane != lane || p.Rows[0].Before != rows[0].Position {
		e.Errorf("NextOf for the key a after a-1 returned %+v, want a-3", p)
	}
}

func outboxScheduled[Tx any](e *env[Tx]) {
	add := func(d time.Duration, ms ...*yekbar.Message) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			return e.post(ctx, tx, outboxtable.Addition{Messages: ms, NotBefore: time.Now().Add(d)})
		}
	}
	e.apply("m-1", add(-time.Hour, letter("past", "k")))
	e.apply("m-2", add(time.Hour, letter("soon", "k"), letter("soon-2", ""), letter("soon-3", "k")))
	e.apply("m-3", add(100*time.Hour, letter("later", "k")))
	e.mail("m-4", letter("now", "k"))
	e.wantWaiting("past", "now")
	if s := e.stats(); s.Waiting != 2 || s.Scheduled != 4 || s.Retrying != 0 {
		e.Errorf("%+v, want 2 waiting and 4 scheduled, of which none is retrying", s)
	}
	past := e.rows()[0].Position
	e.later(2 * time.Hour)
	var woken []string
	at := map[string]int64{}
	for _, row := range e.read(e.wake().Rows) {
		woken, at[row.Message.ID] = append(woken, row.Message.ID), row.Position
		if want := map[string]int64{"soon": past, "soon-3": at["soon"]}[row.Message.ID]; row.Before != want {
			e.Errorf("Before of %s is %d, want %d", row.Message.ID, row.Before, want)
		}
	}
	if want := []string{"soon", "soon-2", "soon-3"}; !slices.Equal(woken, want) {
		e.Errorf("Wake released %q, want %q", woken, want)
	}
	e.wantWaiting("past", "soon", "soon-2", "soon-3", "now")
	e.later(100 * time.Hour)
	e.wantWaiting("past", "soon", "soon-2", "soon-3", "later", "now")
}

func (e *env[Tx]) stats() outboxtable.Stats {
	e.Helper()
	return get(e, "Stats", func() (outboxtable.Stats, error) { return e.backend.OutboxQueue().Stats(e.ctx) })
}

// outboxDelayed adds messages with a delay. The program's clock is two hours behind
// the database's, and then two hours ahead.
func outboxDelayed[Tx any](e *env[Tx]) {
	add := func(clock time.Duration, id string) body[Tx] {
		return func(ctx context.Context, tx Tx, _ []int) error {
			a := outboxtable.Addition{Messages: []*yekbar.Message{letter(id, "")}, After: time.Hour}
			a.NotBefore = time.Now().Add(clock + a.After)
			return e.post(ctx, tx, a)
		}
	}
	e.apply("m-1", add(-2*time.Hour, "behind"))
	e.apply("m-2", add(2*time.Hour, "ahead"))
	e.wantWaiting()
	if s := e.stats(); s.Waiting != 0 || s.Scheduled != 2 {
		e.Errorf("%+v, want 2 scheduled", s)
	}
	e.later(90 * time.Minute)
	e.wantWaiting("behind", "ahead")
}

func outboxOrdered[Tx any](e *env[Tx]) {
	e.needLockWait()
	if e.Blocked == nil {
		e.Skip("the instance has no Blocked, so the check can't see who waits for a lock")
	}
	tx, end, err := e.Begin(e.ctx)
	if err != nil {
		e.Fatalf("Begin: %v", err)
	}
	err = e.post(e.ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter("a-1", "a"), letter("b-1", "b")}, Ordered: true})
	second := e.start(func() ([]yekbar.Claimed, error) {
		return e.settle(claimsOf("m-1"), func(ctx context.Context, tx Tx, _ []int) error {
			return e.post(ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter("b-2", "b"), letter("a-2", "a")}, Ordered: true})
		})
	})
	if err == nil {
		e.apply("m-2", func(ctx context.Context, tx Tx, _ []int) error { // of another key
			return e.post(ctx, tx, outboxtable.Addition{Messages: []*yekbar.Message{letter("c", "another-key")}, Ordered: true})
		})
		e.blocked(second)
		select {
		case <-second.ended:
			e.Error("adding in order did not wait for an open transaction that had done so for the same key")
		default:
		}
	}
	if err := errors.Join(err, end(e.ctx, err == nil)); err != nil {
		e.Fatalf("the transaction that the store did not begin: %v", err)
	}
	e.await(second, "the transaction that waited")
	if second.err != nil {
		e.Fatalf("the transaction that waited: %v", second.err)
	}
	got := slices.DeleteFunc(e.waiting(), func(id string) bool { return id == "c" })
	if want := []string{"a-1", "b-1", "b-2", "a-2"}; !slices.Equal(got, want) {
		e.Errorf("the messages to be published are %q, want %q", got, want)
	}
}

func outboxInstallation[Tx any](e *env[Tx]) {
	var ids []string
	for _, commit := range []bool{false, true} {
		e.inUsers(commit, func(_ Tx, s yekbar.Session) {
			id, err := s.(interface {
				Installation(ctx context.Context) (string, error)
			}).Installation(e.ctx)
			if err != nil || len(id) < 16 {
				e.Errorf("Installation is %q, %v", id, err)
			}
			ids = append(ids, id)
		})
	}
	if len(ids) == 2 && ids[0] != ids[1] {
		e.Errorf("Installation is %q, and then %q", ids[0], ids[1])
	}
}

func outboxDone[Tx any](e *env[Tx]) {
	var ended Tx
	e.apply("m-1", func(_ context.Context, tx Tx, _ []int) error {
		ended = tx
		return nil
	})
	if err := e.posts(letter("a", ""))(e.ctx, ended, nil); err == nil {
		e.Error("AddOutbox after COMMIT returned no error")
	}
	e.wantWaiting()
}

func outboxRings[Tx any](e *env[Tx]) {
	bell := e.backend.OutboxBell()
	rung := bell.Rung()
	e.apply("m-1", e.adds("n"))
	select {
	case <-rung:
		e.Error("a COMMIT without a message rang the bell")
	default:
	}
	inside := false
	e.apply("m-2", func(ctx context.Context, tx Tx, fresh []int) error {
		err := e.posts(letter("a", ""))(ctx, tx, fresh)
		select {
		case <-rung:
			inside = true
		default:
		}
		return err
	})
	if inside {
		e.Error("the bell rang before COMMIT")
	}
	select {
	case <-rung:
	default:
		e.Error("a COMMIT with a message did not ring the bell")
	}
	rung = bell.Rung()
	e.backend.OutboxAdded()
	select {
	case <-rung:
	default:
		e.Error("OutboxAdded did not ring the bell")
	}
}
