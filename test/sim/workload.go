package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// An item is something that must get done once. Its name says what it is:
//
//	m1  a message for the consumer "orders"
//	h2  an HTTP request
//	r3  a committed row of the outbox
//	e4  a committed effect
//	c3  r3 after it was published: a message for the consumer "ledger"
//	w5  an event for the consumer "hooks"
//	t6  a timer that a transaction has set
//
// Its payload is its name. A person who corrects it adds a "+".
type item struct {
	name, id, key string
	kind          string        // the feature that says how it fails; "": it is healthy
	failures      int           // how often it still fails; below 0: always
	before, twin  *item         // the previous one of its line; one with the same ID and another payload
	large         bool          // see the feature of this name
	hasCopies     bool          // see the feature "copies"
	excused       bool          // later ones need not wait for it
	outOfLine     bool          // it was dead and its key went on, so it need not wait for earlier ones
	permanent     bool          // it has failed with a permanent error
	replayed      bool          // by a person
	sent          int           // how often the broker has delivered it, with a delivery limit
	spent         bool          // that limit is reached, or the process of a webhook has ended, so it may be lost
	takes         time.Duration // in its handler; 0: a random time
	addedAt       time.Time     // when the world first learned of it
	plan          *timerPlan    // nil until a handler has had it
	producedAt    time.Time     // when it was first published
	freeSince     time.Time     // see checkProgress
	startedBy     *process      // the process that wrote its last start record
	startedAt     time.Time     // when it did
	tenant        string        // as Config.Tenant has last returned it
	entity        yekbar.Entity
	ignored       bool  // by its handler
	callHangs     bool  // the effect that it plans times out
	mayBeErased   bool  // a person has begun to erase it, which also deletes its key links
	typeRead      bool  // Config.Type was called for it
	idError       error // of Config.ID, until a person replays it
	state
	calls // of an effect
}

// state is the database's record of an item. A restore takes it back.
type state struct {
	done      int    // how often it was applied, or published
	skipped   int    // how many of these were without its handler
	held      bool   // it was parked or dead at some time
	deadAs    string // the reason, while it is dead
	discarded bool
	erased    bool // or expired, before it was applied
	corrected bool
	revivedAt time.Time       // when a worker has last parked it, although it was dead
	inVain    bool            // it was replayed as a conflict, so it may be parked before it dies again
	plannedAs string          // the name under which an effect waits; two names have no common order
	answer    string          // to a request
	links     []sqlvalue.Link // of a row or an effect
	timerState
}

func (it *item) is(prefix string) bool { return strings.HasPrefix(it.name, prefix) }

// inLedger reports whether the item's consumer uses the ledger's database.
func (it *item) inLedger() bool { return it.is("c") || it.is("w") || it.is(floodPrefix) }

// The following methods need the lock.

// newItem returns an item that fails in one of these ways, or is healthy.
func (w *world) newItem(prefix, key string, kinds ...string) *item {
	w.serial++
	it := &item{name: fmt.Sprint(prefix, w.serial), key: key}
	it.id = it.name
	if kind := pick(w.random, kinds...); w.on[kind] && w.random.IntN(2) == 0 {
		it.kind, it.failures = kind, pick(w.random, 1, 1, 3)
		switch kind {
		case "permanent", "poison", "killer", "foreign":
			it.failures = -1
		case "cutter", "unfit":
			it.failures = pick(w.random, 1, 30)
		}
	}
	return it
}

// add makes an item known. Those of one line and key must be done in order. The line
// "strict" ignores keys, and "unordered" has no order.
func (w *world) add(it *item, line string) {
	it.addedAt = time.Now()
	if w.items[it.name] = it; line == "strict" {
		it.before, w.last[line] = w.last[line], it
	} else if line != "unordered" && it.key != "" {
		it.before, w.last[line+it.key] = w.last[line+it.key], it
	}
	w.log("%s is new, with key %q: %s", it.name, it.key, it.describe())
}

func (it *item) describe() string {
	switch {
	case it.twin != nil:
		return "it has the ID of " + it.twin.name
	case it.kind == "":
		return "it is healthy"
	}
	return features[it.kind]
}

func (w *world) itemOf(h *yekbar.HeldMessage) *item {
	if len(h.Message.Payload) == 0 {
		return w.items[string(h.Raw)]
	}
	if string(h.Message.Payload) == tombstone {
		w.violate("ignored", "a tombstone is held as %s", h.Reason)
	}
	return w.itemOfMessage(&h.Message)
}

// publish sends a message to the consumer "orders".
func (w *world) publish() {
	it := w.newItem("m", pick(w.random, "", "k1", "k1", "k1", "k2", "k2", "k3"),
		"flaky", "flaky", "flaky", "permanent", "poison", "panic", "long", "timeout", "stuck", "killer", "cutter", "unfit", "nameless", "lasting", "foreign")
	w.giveVersion(it)
	it.large = w.on["large"] && w.random.IntN(4) == 0
	old, again := w.last["newest"], pick(w.random, "copy", "copy", "conflict", "", "", "", "", "")
	// A copy that is published after the claim can outlive it. No retention covers that.
	if !w.on[again] || old == nil || w.on["retention"] && len(w.deliveries[old.id]) > 0 {
		again = ""
	}
	m := &yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)}
	switch {
	case it.kind == "nameless" && w.on["registry"]:
		it.idError = pick(w.random, errFails, yekbar.RetryAfter(errFails, time.Second))
		w.add(it, w.worker.Order.String())
	case it.kind == "nameless" && pick(w.random, true, false):
		it.key = ""
		w.add(it, w.worker.Order.String())
		w.orders.broker.PublishRaw("orders", m.Payload)
		return
	case it.kind == "nameless":
		m.ID = ""
		w.add(it, w.worker.Order.String())
	case again == "copy":
		m.ID, m.OrderingKey, m.Payload = old.id, old.key, []byte(old.name)
	case again == "conflict" && old.twin == nil:
		m.ID, it.id, it.twin, old.twin, old.excused = old.id, old.id, old, it, true
		w.add(it, "unordered")
	default:
		w.add(it, w.worker.Order.String())
		w.last["newest"] = it
	}
	w.sendCopies(it, m)
	w.sendOrder(m)
}

// notDelivered is Message.Resend of a message that a worker reads, but has not received.
const notDelivered = "not delivered"

// idOf is Config.ID of the consumer "orders". A delivery gets its ID only when the held message
// is applied, because the checks know only one held message for each item. It takes the lock.
func (w *world) idOf(m *yekbar.Message) (source, id string, err error) {
	w.locked(func() {
		if it := w.itemOfMessage(m); it.idError != nil && m.Resend != notDelivered && (it.done == 0 || it.corrected) {
			w.about(it.id).failures++
			err = it.idError
		}
	})
	return m.Source, m.ID, err
}

// sendLateCopy repeats a message that was dead without its ID, and is applied now.
func (w *world) sendLateCopy(it *item, corrected bool) {
	if it.idError != nil && !corrected && !w.on["retention"] && !w.on["restore"] {
		w.sendOrder(&yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)})
	}
}

func (s *subscription) send(m *yekbar.Message) {
	must.Get(0, s.broker.Publisher().Publish(background, []*yekbar.Message{m}))
}

var errFails = errors.New("it fails")

// failure returns how an item behaves this time.
func (w *world) failure(it *item) (kind string, err error) {
	switch kind = it.kind; {
	case (it.is("m") || it.is("w")) && time.Now().Before(w.brokenUntil):
		kind = pick(w.random, "permanent", "poison")
	case it.failures == 0:
		return "", nil
	case w.on["selfpause"] && w.calm() && time.Since(w.calmSince) > patience/10:
		return "", nil // a consumer that has paused itself makes nothing dead: somebody corrects the handler
	default:
		it.failures--
	}
	switch kind {
	case "permanent":
		it.permanent = true
		return kind, yekbar.Permanent(errFails)
	case "flaky":
		return kind, pick(w.random, errFails, errFails, yekbar.RetryAfter(errFails, 8*time.Second))
	case "poison", "panic":
		return kind, errFails
	case "cutter":
		return kind, fmt.Errorf("the connection broke: %w", yekbar.ErrUnavailable)
	case "unfit":
		return kind, fmt.Errorf("no such table: %w", yekbar.ErrEnvironment)
	}
	return kind, nil
}

// handle is the handler of messages, requests and timers.
func (p *process) handle(ctx context.Context, tx any, m *yekbar.Message) (err error) {
	name, corrected := strings.CutSuffix(string(m.Payload), "+")
	endCounter, err := p.useCounter(tx, name)
	if err != nil {
		return err
	}
	defer func() { endCounter(err) }()

	tied := yekbar.Tied(ctx, m)
	var it *item
	var kind string
	var takes time.Duration
	var failsEarly bool // before it has used the transaction
	p.locked(func() {
		it, takes, failsEarly = p.items[name], p.upTo(pick(p.random, time.Millisecond, time.Millisecond, time.Second/2)), pick(p.random, true, false)
		p.checkFarFromLimit(it)
		p.checkAtHome(it, m)
		if it.ignored {
			return
		}
		p.noteHandled(ctx, it)
		p.atCommit(tx, func() { p.checkTie(it, tied) })
		if p.about(it.id).failures++; !corrected { // until the handler has ended well
			kind, err = p.failure(it)
		}
		if kind == "permanent" && pick(p.random, true, false) { // as Plan does for an ID with another payload
			err = &yekbar.ConflictError{Consumer: p.release.name[effectRole], MessageID: "planned"}
		}
		if it.is(floodPrefix) {
			takes = p.flood.handle(it)
		}
		switch takes = cmp.Or(it.takes, takes); kind {
		case "killer":
			p.suffer("kill")
		case "long":
			p.noteFault(timeout)
		case "timeout":
			if !p.isolatesTimeouts(it) {
				p.noteFault(timeout)
			}
		case "stuck":
			p.noteFault(5 * timeout)
		}
	})
	if it.ignored {
		return yekbar.ErrIgnored
	}
	err = p.withAttempt(ctx, m, it, err)
	own := yekbar.CountsAsAttempt(err)
	if err == nil || !failsEarly {
		changeErr := p.change(ctx, tx, it, m.OrderingKey, corrected)
		own, err = own || yekbar.CountsAsAttempt(changeErr), errors.Join(err, changeErr)
	}
	switch kind {
	case "panic":
		panic(err)
	case "long":
		takes = timeout * 9 / 10
	case "timeout":
		takes = 2 * timeout
	case "stuck":
		err = errors.Join(err, p.wait(background, 5*timeout))
	}
	if err = errors.Join(err, p.wait(ctx, takes)); !own && kind != "stuck" && !errors.Is(context.Cause(ctx), yekbar.ErrTimeout) {
		p.locked(func() { p.about(it.id).failures-- })
	}
	return err
}

// change inserts the item's row, adds rows to the outbox and plans an effect. The checks
// learn of it at COMMIT.
func (p *process) change(ctx context.Context, tx any, it *item, key string, corrected bool) error {
	var rows []*yekbar.Message
	var e *item
	var bySQL bool
	p.locked(func() {
		bySQL = p.on["sql"] && p.db.bySQL != nil && pick(p.random, true, false)
		p.atCommit(tx, func() { p.checkApplied(it, corrected) })
		p.atCommit(tx, func() { p.sendLateCopy(it, corrected) })
		for n := pick(p.random, 1, 2, 5); n > 0 && p.on["outbox"] && !it.inLedger(); n-- {
			r, topic, line := p.newItem("r", it.key, "flaky", "flaky", "permanent", "poison", ""), pick(p.random, "a", "b"), "rows"
			if rows = append(rows, &yekbar.Message{ID: r.id, Topic: topic, OrderingKey: r.key, Payload: []byte(r.name)}); p.routes {
				line += topic // two destinations have no common order
			}
			p.atCommit(tx, func() { p.mayRefuseRow(r) })
			p.atCommit(tx, func() { p.add(r, line) })
			if !bySQL {
				p.expectLink(ctx, tx, r, topic)
			}
		}
		if p.on["effects"] && !it.inLedger() {
			e = p.newEffect(it)
			p.atCommit(tx, func() { p.add(e, "effects") })
			p.expectLink(ctx, tx, e, p.release.name[effectRole])
		}
	})
	if it.inLedger() {
		return p.ledger.db.insert(ctx, tx, it.name)
	}

	// The row comes first, because Add may fail before it uses the transaction. A batch could
	// then commit without this item, and the checks would count it as applied.
	err := p.db.insert(ctx, tx, it.name)
	if err == nil {
		err = p.changeTimer(ctx, tx, it, key)
	}
	if err == nil {
		err = p.addRows(ctx, tx, rows, bySQL)
	}
	if err == nil && e != nil {
		err = p.charges.Plan(ctx, tx, &yekbar.Message{ID: e.id, OrderingKey: e.key, Payload: []byte(e.name)})
	}
	if err == nil && p.on["reuse"] && len(rows) > 0 && !bySQL {
		err = p.reuseRowID(ctx, tx, rows[0])
	}
	if err == nil && p.on["reuse"] && e != nil {
		err = p.reuseEffectID(ctx, tx, e)
	}
	return err
}

// addRows adds rows to the outbox, as a trigger does or as Go does.
func (p *process) addRows(ctx context.Context, tx any, rows []*yekbar.Message, bySQL bool) error {
	if !bySQL {
		return p.box.AddOrdered(ctx, tx, rows...)
	}
	for _, m := range rows {
		if err := p.db.bySQL(ctx, tx, m.Topic, m.OrderingKey, string(m.Payload), `{"ordered": true, "id": "`+m.ID+`"}`); err != nil {
			return err
		}
	}
	return nil
}

// atCommit has f called when tx has committed. It needs the lock.
func (w *world) atCommit(tx any, f func()) { w.onCommit[tx] = append(w.onCommit[tx], f) }
