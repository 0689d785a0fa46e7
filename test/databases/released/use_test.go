package released

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// stores has the stores that use a filled database.
var stores = map[schema.Dialect]map[string]func(t *testing.T, p *place){
	schema.PostgreSQL: {"pgxstore": usePGX, "sqlstore": useSQL},
	schema.MariaDB:    {"sqlstore": useSQL},
	schema.SQLite:     {"sqlstore": useSQL},
}

func usePGX(t *testing.T, p *place) {
	use(t, pgxstore.New(p.pool(t), pgxstore.Config{}), p.consumers())
}

func useSQL(t *testing.T, p *place) {
	db := p.guarded(t)
	use(t, sqlstore.New(db, p.store, sqlstore.Config{}), p.consumers())

	b, err := sqlbroker.New(db, p.dialect, sqlbroker.Config{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := sqlbroker.NewSource(t.Context(), b, sqlbroker.SourceConfig{Queue: "jobs", Keep: decades})
	if err != nil {
		t.Fatal(err)
	}
	ds, err := s.Receive(t.Context(), 10)
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, d := range ds {
		m, err := d.Message()
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, m.ID)
		if err := d.Ack(t.Context()); err != nil {
			t.Errorf("Ack of message %q returned error %v, want none", m.ID, err)
		}
	}
	equal(t, "the queue's messages", ids, []string{"again", "job-1", "job-2"})
	if n, _ := ds[0].Attempt(); n != 2 {
		t.Errorf("a message that the old release had received once comes as attempt %d, want 2", n)
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// consumers has the consumers for which make filled the database.
func (p *place) consumers() []string {
	if p.dialect == schema.PostgreSQL {
		return []string{"sql", "pgx"}
	}
	return []string{"sql"}
}

func equal[T comparable](t testing.TB, what string, got, want []T) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// use migrates a filled database and then uses all its data.
func use[Tx any](t *testing.T, s yekbar.Store[Tx], consumers []string) {
	m := whole.SQLOf(s)
	filled, _, err := m.SchemaVersion(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Migrate(t.Context()); err != nil {
		t.Fatalf("Migrate returned error %v, want none", err)
	}
	if have, want, err := m.SchemaVersion(t.Context()); err != nil || have < want {
		t.Fatalf("after Migrate, SchemaVersion returned %d of %d and error %v", have, want, err)
	}
	if err := whole.Backend(s).Check(t.Context()); err != nil {
		t.Fatalf("Check returned error %v, want none", err)
	}

	// The database was loaded from a dump. From version 13 on, that pauses its relays.
	must.Succeed(t, whole.Backend(s).AcceptCopy(t.Context()))

	for _, consumer := range consumers {
		u := &user[Tx]{T: t, store: s, name: consumer, backend: whole.Backend(s)}
		u.lists()
		u.claims()
		u.parked()
		u.dead()
		u.attempts()
		u.registry()
		u.retention()
		if filled >= 6 {
			u.version6()
		}
		if filled >= 9 {
			u.version9()
		}
	}
	publish(t, s, consumers)

	// This comes last, because its workers delete old statistics.
	if filled >= 13 {
		for _, consumer := range consumers {
			(&user[Tx]{T: t, store: s, name: consumer, backend: whole.Backend(s)}).version13()
		}
	}
}

// A user uses the data of one consumer.
type user[Tx any] struct {
	*testing.T
	store   yekbar.Store[Tx]
	name    string
	backend storage.Backend
	handled []string
}

func (u *user[Tx]) consumer() *yekbar.Consumer[Tx] {
	u.Helper()
	c, err := yekbar.NewConsumer(u.name, u.store, func(_ context.Context, _ Tx, m *yekbar.Message) error {
		u.handled = append(u.handled, m.ID)
		return nil
	}, yekbar.Config{})
	must.Succeed(u, err)
	return c
}

// held returns the held messages, the oldest first.
func (u *user[Tx]) held(f yekbar.HeldFilter) (all []*yekbar.HeldMessage) {
	u.Helper()
	f.Consumer = u.name
	for h, err := range u.backend.Held(u.Context(), f) {
		must.Succeed(u, err)
		all = append(all, h)
	}
	slices.Reverse(all)
	return all
}

// lists checks all that the operator's commands show.
func (u *user[Tx]) lists() {
	var parked, dead []string
	for _, h := range u.held(yekbar.HeldFilter{}) {
		if h.State == yekbar.StateParked {
			parked = append(parked, h.Message.ID)
		} else {
			dead = append(dead, h.Reason)
		}
		if want := order(h.Message.ID, h.Message.OrderingKey); h.Message.Subject != want.Subject || !h.Message.Time.Equal(want.Time) ||
			len(h.Message.Header) != 2 || string(h.Message.Header[0].Value) != string(want.Header[0].Value) {
			u.Errorf("the held message %q has the wrong content: %+v", h.MessageID, h.Message)
		}
		if h.Reason != yekbar.ReasonReplayed && (h.Attempts != 2 || len(h.Errors) != 2 || h.Errors[0] != "first\nerror") {
			u.Errorf("the held message %q has the wrong number of attempts, %d, or the wrong errors, %q", h.MessageID, h.Attempts, h.Errors)
		}
	}
	equal(u, "parked", parked, []string{"parked", "parked-later", "key-1", "key-2", "replayed"})
	equal(u, "dead", dead, reasons)

	all, err := u.backend.Consumers(u.Context())
	must.Succeed(u, err)
	status := map[string]yekbar.ConsumerStatus{}
	for _, s := range all {
		status[s.Name] = s
	}
	if s := status[u.name]; s.Subscription != "nats ORDERS/"+u.name || s.Parked != 5 || s.Dead != int64(len(reasons)) || len(s.Reasons) != 3+len(reasons) || s.Paused {
		u.Errorf("the consumer's status has wrong numbers: %+v", s)
	}
	if s := status[u.name+"-paused"]; !s.Paused || s.PausedBy != someone || s.PausedAt.IsZero() {
		u.Errorf("the status of the paused consumer is wrong: %+v", s)
	}
	counted, err := u.backend.CountHeld(u.Context(), u.name)
	if err != nil || counted.Parked != 5 || counted.Dead != int64(len(reasons)) {
		u.Errorf("CountHeld returned %+v and error %v, want the numbers of the status", counted, err)
	}
	if by, paused, err := u.backend.Paused(u.Context(), u.name+"-paused"); err != nil || !paused || by != someone {
		u.Errorf("Paused returned %v, by %v, and error %v; want a paused consumer", paused, by, err)
	}
	if at, err := u.backend.LastApplied(u.Context(), u.name); err != nil || at.IsZero() {
		u.Errorf("LastApplied returned %v and error %v, want a time", at, err)
	}
	var actions []string
	for e, err := range u.backend.Audit(u.Context(), yekbar.AuditFilter{Consumer: u.name}) {
		must.Succeed(u, err)
		if e.Action != audit.Correct { // databases before version 13 have no such entry before a replay
			actions = append(actions, e.Action)
		}
		if e.By != someone || e.Action == "rewind" && string(e.Detail) != "7\x00" {
			u.Errorf("the audit log has a wrong entry: %+v", e)
		}
	}
	equal(u, "the audit log, newest first", actions, []string{"rewind", "forget", "due", "discard", "replay"})
	positions, err := u.backend.Positions(u.Context(), u.name)
	if err != nil || !maps.Equal(positions, map[string]string{"ORDERS/0": "41", "ORDERS/1": "42"}) {
		u.Errorf("Positions returned the wrong positions %v, or error %v", positions, err)
	}
}

// claims delivers messages again that were applied, discarded or forgotten.
func (u *user[Tx]) claims() {
	c := u.consumer()
	for _, id := range []string{"applied", "renamed"} {
		r, err := c.Process(u.Context(), order(id, ""))
		if err != nil || r.Outcome != yekbar.Duplicate || r.State != yekbar.StateApplied || string(r.Value) != "result of "+id {
			u.Errorf("a second delivery of the applied message %q returned %+v and error %v, want a duplicate with its result", id, r, err)
		}
	}
	if r, err := c.Process(u.Context(), order("discarded", "")); err != nil || r.Outcome != yekbar.Duplicate || r.State != yekbar.StateDead {
		u.Errorf("a second delivery of a discarded message returned %+v and error %v, want a duplicate", r, err)
	}
	other := order("applied", "")
	other.Payload = []byte("another")
	conflict := (*yekbar.ConflictError)(nil)
	if _, err := c.Process(u.Context(), other); !errors.As(err, &conflict) {
		u.Errorf("a message with the ID of an applied one and another payload returned error %v, want a conflict", err)
	}
	if _, err := u.backend.Claim(u.Context(), u.name, identity("forgotten")); !errors.Is(err, yekbar.ErrNoClaim) {
		u.Errorf("Claim of a forgotten message returned error %v, want ErrNoClaim", err)
	}
	if len(u.handled) > 0 {
		u.Errorf("the handler was called again for %q, want no call", u.handled)
	}
	for _, id := range []string{"forgotten", "new"} {
		if r, err := c.Process(u.Context(), order(id, "")); err != nil || r.Outcome != yekbar.Applied {
			u.Errorf("message %q returned %+v and error %v, want it applied", id, r, err)
		}
	}
	equal(u, "handled", u.handled, []string{"forgotten", "new"})
}

// take applies due messages until none is due.
func (u *user[Tx]) take() (ids []string) {
	u.Helper()
	c := u.consumer()
	for {
		hs, err := u.backend.TakeDue(u.Context(), u.name, 100, time.Minute)
		must.Succeed(u, err)
		if len(hs) == 0 {
			return ids
		}
		for _, h := range hs {
			r, err := c.ProcessHeld(u.Context(), h)
			if err != nil || r.Outcome != yekbar.Applied {
				u.Errorf("the parked message %q returned %+v and error %v, want it applied", h.MessageID, r, err)
			}
			ids = append(ids, h.Message.ID)
		}
	}
}

// parked applies parked messages when they are due. Those of a key must come in order.
func (u *user[Tx]) parked() {
	keys, err := u.backend.HeldKeys(u.Context(), u.name, storage.KeyFilter{})
	must.Succeed(u, err)
	equal(u, "keys that wait", keys, []string{"k"})
	c := u.consumer()
	if r, err := c.Process(u.Context(), order("parked", "")); err != nil || r.State != yekbar.StateParked {
		u.Errorf("a second delivery of a parked message returned %+v and error %v, want a duplicate", r, err)
	}
	ids := u.take()
	if i, j := slices.Index(ids, "key-1"), slices.Index(ids, "key-2"); i > j {
		u.Errorf("the messages of a key were applied in the order %q, want them in their own order", ids)
	}
	slices.Sort(ids)
	equal(u, "taken", ids, []string{"key-1", "key-2", "parked", "replayed"})
	if r, err := c.Process(u.Context(), order("parked", "")); err != nil || r.Outcome != yekbar.Duplicate || r.State != yekbar.StateApplied {
		u.Errorf("a second delivery of a message that was parked and then applied returned %+v and error %v, want a duplicate", r, err)
	}
}

// dead replays one dead message and discards another. The others stay dead, and a
// conflict stays a conflict.
func (u *user[Tx]) dead() {
	must.Succeed(u, u.backend.Replay(u.Context(), u.name, identity(yekbar.ReasonPermanent), storage.AnyVersion, nil, someone))
	equal(u, "taken after a replay", u.take(), []string{yekbar.ReasonPermanent})
	must.Succeed(u, u.backend.Discard(u.Context(), u.name, identity(yekbar.ReasonCrash), storage.AnyVersion, someone))
	var left []string
	for _, h := range u.held(yekbar.HeldFilter{State: yekbar.StateDead}) {
		left = append(left, h.Reason)
		if h.Reason == yekbar.ReasonConflict && (h.MessageID != conflicting(u.name).MessageID || string(h.Message.Payload) != "another" || string(h.Raw) != "another") {
			u.Errorf("the copy with a conflict is held wrongly: %+v", h)
		}
	}
	equal(u, "left", left, slices.DeleteFunc(slices.Clone(reasons), func(r string) bool { return r == yekbar.ReasonPermanent || r == yekbar.ReasonCrash }))
	if ok, err := u.backend.Hold(u.Context(), conflicting(u.name), storage.AnyVersion); err != nil || !ok {
		u.Errorf("Hold of the copy with a conflict, delivered again, returned %v and error %v, want true and none", ok, err)
	}
	if n := len(u.held(yekbar.HeldFilter{Reason: yekbar.ReasonConflict})); n != 1 {
		u.Errorf("%d copies with a conflict are held, want 1", n)
	}
}

func (u *user[Tx]) attempts() {
	if a, err := u.backend.AddFailure(u.Context(), u.name, identity("failing"), "third"); err != nil || a.Failed != 3 || !slices.Equal(a.Errors, []string{"it's full", "still\nfull", "third"}) {
		u.Errorf("after a third failure AddFailure returned %+v and error %v, want 3 failures", a, err)
	}
	if a, err := u.backend.Start(u.Context(), u.name, identity("running"), time.Minute); err != nil || !a.Running {
		u.Errorf("Start, while another start runs, returned %+v and error %v, want Running", a, err)
	}
	if a, err := u.backend.Start(u.Context(), u.name, identity("crashed"), time.Minute); err != nil || a.Crashed != 1 {
		u.Errorf("Start after a crash returned %+v and error %v, want a counted crash", a, err)
	}
	must.Succeed(u, u.backend.ClearStart(u.Context(), u.name, identity("crashed")))
	must.Succeed(u, u.backend.ClearAttempts(u.Context(), u.name, identity("failing")))
}

func (u *user[Tx]) registry() {
	register := func(name, subscription string) error {
		return u.backend.Register(u.Context(), storage.Registration{Consumer: name, Subscription: subscription})
	}
	must.Succeed(u, register(u.name, "nats ORDERS/"+u.name))
	if other := (*yekbar.SubscriptionError)(nil); !errors.As(register(u.name, "nats INVOICES/x"), &other) {
		u.Error("Register accepted another subscription, want a *SubscriptionError")
	}
	if renamed := (*yekbar.RenamedError)(nil); !errors.As(register(u.name+"-former", ""), &renamed) || renamed.Now != u.name {
		u.Error("Register accepted a former name, want a *RenamedError")
	}
	must.Succeed(u, u.backend.ConfirmSubscription(u.Context(), u.name, "nats INVOICES/x", someone))
	must.Succeed(u, register(u.name, "nats INVOICES/x"))
	must.Succeed(u, u.backend.SetPaused(u.Context(), u.name+"-paused", false, someone))
	must.Succeed(u, u.backend.SavePositions(u.Context(), u.name, map[string]string{"ORDERS/0": "43"}))
}

func (u *user[Tx]) retention() {
	name := u.name + "-pruned"
	w, err := u.backend.Watermark(u.Context(), name, yekbar.KeepForever)
	if err != nil || w.Watermark.IsZero() {
		u.Errorf("Watermark returned %+v and error %v, want the stored watermark", w, err)
	}
	claim, err := u.backend.Claim(u.Context(), name, identity("old"))
	must.Succeed(u, err)
	n, more, err := u.backend.Prune(u.Context(), name, 100)
	if err != nil || more {
		u.Errorf("Prune returned more %v and error %v, want false and none", more, err)
	}
	// Prune uses the watermark only a minute after it was published, which was when
	// the database was filled.
	if age := w.Now.Sub(claim.At); age < 30*time.Second && n != 0 || age > 2*time.Minute && n != 1 {
		u.Errorf("Prune deleted %d claims of a database that was filled %v ago, want none in the first minute and some after it", n, age)
	}
}

// A publisher records the messages that it gets, by topic and ordering key.
type publisher struct {
	mu  sync.Mutex
	got map[string][]string
}

func (p *publisher) Publish(_ context.Context, ms []*yekbar.Message) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range ms {
		lane := m.Topic + " " + strings.TrimPrefix(m.OrderingKey, m.Topic+" ")
		p.got[lane] = append(p.got[lane], strings.TrimPrefix(m.ID, m.Topic+" "))
	}
	return nil
}

func (*publisher) MaxSize() int                { return 0 }
func (*publisher) Close(context.Context) error { return nil }

func (p *publisher) count() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ids := range p.got {
		n += len(ids)
	}
	return n
}

// publish lets a relay publish the outbox of all consumers.
func publish[Tx any](t *testing.T, s yekbar.Store[Tx], consumers []string) {
	queue := whole.Backend(s).OutboxQueue()
	var dead []int64 // positions of dead messages, to be retried
	list := func(consumer string) (all []string) {
		t.Helper()
		for row, err := range queue.Rows(t.Context(), outboxtable.Filter{Topic: consumer}) {
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, fmt.Sprint(strings.TrimPrefix(row.Message.ID, consumer+" "), " ", row.State))
			if strings.HasSuffix(row.Message.ID, " dead-1") {
				dead = append(dead, row.Position)
			}
		}
		return all
	}
	p := &publisher{got: map[string][]string{}}
	relay := func(want int) {
		t.Helper()
		r, err := outbox.NewRelay(s, p, outbox.RelayConfig{Keep: decades, PollMax: 50 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx) }()
		await.True(t, 30*time.Second, fmt.Sprint(want, " published messages"), func() bool { return p.count() >= want })
		stop()
		if err := <-done; err != nil {
			t.Errorf("Relay.Run returned error %v, want none", err)
		}
	}
	want, n := map[string][]string{}, 0
	for _, consumer := range consumers {
		for key, ids := range sent {
			want[consumer+" "+key] = ids
			n += len(ids)
		}
	}
	if stats, err := queue.Stats(t.Context()); err != nil || stats.Dead != int64(2*len(consumers)) || stats.HeldKeys == 0 || stats.Scheduled == 0 {
		t.Errorf("the outbox has the wrong statistics %+v, or returned error %v", stats, err)
	}
	relay(n)
	for _, consumer := range consumers {
		equal(t, "the outbox of "+consumer, list(consumer), []string{
			"kept sent", "held-1 sent", "held-2 sent", "dead-1 dead", "dead-2 waiting", "given-up dead",
			"first sent", "second sent", "single sent", "third sent", "due sent", "later waiting",
		})
		want[consumer+" d"] = retried
		n += len(retried)
	}
	for _, position := range dead {
		if err := queue.Retry(t.Context(), position, storage.AnyVersion, someone); err != nil {
			t.Errorf("Retry of a dead message returned error %v, want none", err)
		}
	}
	relay(n)
	for _, consumer := range consumers { // messages without a key have no order
		slices.Sort(p.got[consumer+" "])
	}
	if !maps.EqualFunc(p.got, want, slices.Equal) {
		t.Errorf("the relay published %q, want %q", p.got, want)
	}
	if _, _, err := queue.Clean(t.Context(), 0, 100); err != nil {
		t.Error(err)
	}
}
