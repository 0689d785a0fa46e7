package sim

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/worker"
)

// The checks run at the moment of their event. They need the world's lock. The numbers of
// rules are those of docs/reference/guarantees.md and docs/reference/guarantees-sending.md.

// evidence counts the faults that have hit the items of one ID.
type evidence struct {
	failures int // that rule 10 allows to be counted
	losses   int // of the connection, while a handler had it
	unstored int // tries to read its claim or to store it that have failed
	deaths   int // of processes that had begun it, and events that look like one: see store.Start
}

func (w *world) about(id string) *evidence {
	if id = bare(id); w.evidence[id] == nil {
		w.evidence[id] = new(evidence)
	}
	return w.evidence[id]
}

// checkApplied checks a committed change: it is the only one of its ID, in order, and has
// the latest payload.
func (w *world) checkApplied(it *item, corrected bool) {
	w.log("%s is applied", it.name)
	switch it.done++; {
	case it.done > 1 || it.twin != nil && it.twin.done > 0:
		w.violate("twice", "the ID of %s took effect twice", it.name)
	case it.erased:
		w.violate("erased", "%s was applied after it was erased", it.name)
	case it.corrected && !corrected:
		w.violate("correction", "%s was applied with the payload that a person had replaced", it.name)
	case it.kind == "nameless" && !it.replayed:
		w.violate("guessed", "%s was applied without an ID", it.name)
	case yekbar.MayRepeat(it.deadAs) && !it.is("e"): // the answer to a call settles an effect
		w.violate("revived", "%s was applied, although it is dead as %s", it.name, it.deadAs)
	}
	w.checkVersion(it, false)
	w.checkOrder(it)
}

// checkOrder checks rules 17, 25 and 31: an item overtakes no earlier one of its line, whether that
// is running, parked or dead.
func (w *world) checkOrder(it *item) {
	w.progress = time.Now()
	for a := it.before; a != nil && !it.outOfLine; a = a.before {
		// In the strict line, a dead letter and the messages behind it hold up only their own key.
		sameKey := a.key != "" && a.key == it.key
		if a.held && !sameKey && it.is("m") && w.worker.Order == worker.Strict {
			continue
		}

		if a.done == 0 && !a.excused && a.plannedAs == it.plannedAs {
			w.violate("order", "%s came before %s", it.name, a.name)
		}
	}
}

// checkDurable checks rule 4 for a message that is being acknowledged.
func (w *world) checkDurable(it *item, db *Database) {
	if it.done == 0 && !it.discarded && !slices.ContainsFunc(db.held(), func(h *yekbar.HeldMessage) bool { return w.itemOf(h) == it }) {
		w.violate("early ack", "%s is acknowledged, but neither applied nor held", it.name)
	}
}

// checkTables checks at the end that the handlers' table has one row for each commit.
func (w *world) checkTables() {
	for _, name := range slices.Sorted(maps.Keys(w.items)) {
		it, db := w.items[name], w.orders.db
		if it.inLedger() {
			db = w.ledger.db
		}
		if n := db.count(name); !it.is("r") && n != it.done-it.skipped {
			w.violate("table", "%s has %d rows after %d commits", name, n, it.done)
		}
	}
}

func (w *world) lostLeases(it *item) (n int) {
	for _, d := range w.deliveries[it.id] {
		if d.lost() {
			n++
		}
	}
	return n
}

// checkAttempts checks rule 10 for the number of failed attempts that is stored.
func (w *world) checkAttempts(it *item, n int, errors []string) {
	if it == nil { // the record of a consumer that has paused itself
		return
	}
	if own := w.about(it.id).failures + w.lostLeases(it); n > own {
		w.violate("attempts", "%s has %d attempts, but %d failures of its own: %q", it.name, n, own, errors)
	}
}

// checkErrors checks that stored errors say when they happened, in which release, and where
// a handler has panicked or was stuck. That place must be a fact, which every viewer sees.
func (w *world) checkErrors(it *item, stored []string) {
	for _, e := range stored {
		text, stamp := plain.Unstamp(e)
		ofCommand := text == recovery.ErrUnknown.Error()
		if stamp.At.IsZero() || stamp.At.After(time.Now()) || stamp.Release != w.worker.Release && !ofCommand {
			w.violate("explained", "an error of %s lacks its time or release: %s", it.name, e)
		}
		needsPlace := strings.Contains(text, "the handler panicked") || strings.Contains(text, "ignores its context")
		if needsPlace && errorkind.Stored(e).Place == "" {
			w.violate("explained", "an error of %s lacks its place: %s", it.name, e)
		}
	}
}

// checkHeld checks a message that a worker has stored. The reason of a dead one must be
// true.
func (p *process) checkHeld(it *item, h *yekbar.HeldMessage) {
	if p.isCommand {
		p.noteMarked(it, h)
		return
	}
	if p.isShadow(h) {
		return
	}
	if h.Message.Header.Get(hookToken) != "" {
		p.violate("webhook", "%s is stored with its sender's token", it.name)
	}
	p.checkErrors(it, h.Errors)
	p.evidence[bare(h.MessageID)] = p.about(it.id) // it may be stored under its place

	// A stand-in is the copy of a delivery, so it has the old payload. checkApplied sees if it takes effect.
	// If it has outlived the claims, it is a dead letter of its own, and a person decides anew.
	if h.Reason == yekbar.ReasonBeyond && strings.HasPrefix(h.MessageID, messageids.HashPrefix+"raw:") {
		it.corrected = false
	}
	replacesCorrection := it.corrected && string(h.Message.Payload) == it.name && !isStandIn(h)
	if replacesCorrection && h.Reason != yekbar.ReasonConflict && it.done == 0 {
		p.violate("correction", "%s was stored with the payload that a person had replaced", it.name)
	}
	if it.held = true; h.State == yekbar.StateParked {
		if isStandIn(h) { // it is only a copy, which changes nothing about a dead letter
			return
		}
		if it.deadAs != "" && it.deadAs != yekbar.ReasonAttempts && it.deadAs != yekbar.ReasonPermanent && !it.is("e") && it.done == 0 && !it.inVain {
			p.violate("revived", "%s was parked again, although it was dead as %s", it.name, it.deadAs)
		}
		if it.deadAs != "" {
			it.revivedAt = time.Now()
		}
		if !it.inVain { // other copies of a conflict are still dead
			it.deadAs = ""
		}
		p.checkAttempts(it, h.Attempts, h.Errors)
		return
	}
	p.progress, it.deadAs = time.Now(), h.Reason
	it.freeSince = time.Time{} // a person may put it at the end of the line before the next check
	holdsNothing := h.Reason == yekbar.ReasonConflict || h.Reason == yekbar.ReasonBeyond
	if holdsNothing && h.Ordered {
		p.violate("blocked", "%s holds its key, although it is dead as %s", it.name, h.Reason)
	}
	if holdsNothing || p.worker.DeadKeys == worker.GoOn {
		it.excused, it.outOfLine = true, true
	}
	deaths := p.about(it.id).deaths
	justified := map[string]bool{
		yekbar.ReasonAttempts:    h.Attempts >= p.worker.MaxAttempts,
		yekbar.ReasonCrash:       deaths >= p.worker.MaxCrashes,
		yekbar.ReasonPermanent:   it.permanent,
		yekbar.ReasonConflict:    it.twin != nil,
		yekbar.ReasonIdentity:    it.kind == "nameless",
		yekbar.ReasonUndecodable: it.kind == "nameless",
		yekbar.ReasonBeyond:      p.on["retention"] && time.Since(p.began) > retention,
		yekbar.ReasonUnknown:     it.is("e"),
	}
	if !justified[h.Reason] {
		p.violate("dead", "%s is dead as %s after %d attempts, and %d processes died with it", it.name, h.Reason, h.Attempts, deaths)
	}
	if h.Reason == yekbar.ReasonAttempts {
		p.checkAttempts(it, h.Attempts, h.Errors)
	}
	// Another process may have begun a call after this one had looked.
	if it.is("e") && it.caller == p && h.Reason != yekbar.ReasonUnknown {
		if c := must.Get(p.db.FindCalls(background, h.Consumer, []string{it.id}))[it.id]; it.customer.performed > 0 && c.Unclear() > 0 && c.Answer == nil {
			p.violate("dead", "%s is dead as %s, although its call may have taken effect", it.name, h.Reason)
		}
	}
}

// checkSettled checks the results that a relay records.
func (w *world) checkSettled(settled []outboxtable.Settled) {
	for _, s := range settled {
		w.checkBlame(s)
		switch it := w.items[s.Message.ID]; {
		case it == nil:
		case s.Sent && it.done == 0:
			w.violate("early sent", "%s is recorded as sent, but was not published", it.name)
		case s.Dead && !it.permanent && w.about(it.id).failures+2*w.outages < w.relay.MaxAttempts:
			w.violate("dead", "%s is dead after %d failures of its own", it.name, w.about(it.id).failures)
		case s.Dead && w.relay.GoOn:
			it.excused = true
		}
	}
}

// checkCall checks a call that begins.
func (p *process) checkCall(e *effect.Call) *item {
	it := p.items[e.ID]
	switch {
	case it == nil:
		p.violate("uncommitted", "%s was called", e.ID)
		return &item{calls: calls{customer: new(customer)}}
	case it.callKey == "":
		it.callKey = e.Key
		p.checkOrder(it)
	case it.callKey != e.Key:
		p.violate("call key", "%s was called with two keys", it.name)
	}
	if it.caller, it.unclear = p, it.unclear+1; p.effect.Repeat == 0 && !p.asks && it.unclear > 1+it.permitted {
		p.violate("repeat", "%s was called again, although a call may have taken effect", it.name)
	}
	return it
}

// checkPerformed checks a call that takes effect. A customer pays once, also if the effect was
// planned again after a restore.
func (w *world) checkPerformed(it *item, key string) {
	c := it.customer
	switch c.performed++; {
	case c.firstPerformed.IsZero():
		c.firstPerformed = time.Now()
	case it.permitted > 0:
	case !slices.Contains(c.keys, key):
		w.violate("repeat", "%s took effect again for %s, with another key", it.name, c.name)
	case !w.remembersKey(c):
		w.violate("repeat", "%s took effect again for %s after %v", it.name, c.name, time.Since(c.firstPerformed))
	}
	c.keys = append(c.keys, key)
}

// checkAnswer checks the final answer to an HTTP request.
func (w *world) checkAnswer(it *item, status int, body string) {
	w.log("%s gets the answer %d", it.name, status)
	switch {
	case status == http.StatusUnprocessableEntity && it.twin != nil && it.twin.done > 0:
		it.discarded = true
	case status != http.StatusCreated || it.done != 1 || body != it.answer:
		w.violate("answer", "%s got %d %q; it took effect %d times, with the answer %q", it.name, status, body, it.done, it.answer)
	}
}
