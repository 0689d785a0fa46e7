package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/worker"
)

// A mistake is a process that should not have been started. It runs beside the others, as
// the first one of a rollout does. It is rolled back when its worker has been refused, or has
// passed its checks: what it would do then is no fault of Yekbar.
type mistake struct {
	name    string
	release release
	of      role
	refusal string      // a part of the error that it may get
	visible func() bool // Yekbar can know of the mistake; it needs the lock
}

const (
	rival      = "rival"      // the name of a second consumer of the orders' queue
	undeclared = "undeclared" // the name of the orders' consumer after a rename without FormerNames
)

// deployMistake starts a wrong release, and then another service with the same outbox.
func (w *world) deployMistake() {
	var p *process
	w.locked(func() {
		if w.halted || !w.on["mistakes"] {
			return
		}
		possible := []*mistake{
			w.switchedScope(), w.otherHeader(), w.editedID(),
			w.oldBinary(consumerRole), w.oldBinary(effectRole), w.secondConsumer(), w.forgottenRename(),
		}
		possible = slices.DeleteFunc(possible, func(m *mistake) bool { return m == nil })
		if len(possible) > 0 {
			p = w.newMistaken(pick(w.random, possible...))
		}
	})
	if p != nil {
		p.runChecks()
	}
	if w.on["mistakes"] && w.on["outbox"] {
		w.startOtherService()
	}
}

// runChecks runs a mistaken process until its worker is refused or prepared, for at most
// two minutes.
func (p *process) runChecks() {
	m, workers := p.mistake, p.app.Workers()
	own := workers[slices.IndexFunc(workers, func(w *worker.Worker) bool { return w.Name() == m.release.name[m.of] })]
	select {
	case <-own.Prepared():
		p.locked(func() {
			if m.visible() && !p.dead {
				p.violate("refusal", "%s, which is %s, has passed its checks", p.name, m.name)
			}
		})
	case <-p.start():
	case <-p.killed:
	case <-time.After(2 * time.Minute):
	}
	p.locked(func() { p.suffer("kill") })
}

// The following methods need the lock. Those that return a mistake return nil if it is not
// possible now.

func (w *world) newMistaken(m *mistake) *process {
	slot := 0
	if m.of == effectRole {
		slot = 1 // it must not be a second SingleProcess
	}
	p := w.newProcess(slot, w.nextName("x"), m.release)
	p.mistake = m
	w.log("*** %s is %s: %+v", p.name, m.name, m.release)
	return p
}

// refusedRightly reports whether err is the refusal of the process's mistake, or follows from
// a second consumer that Yekbar had to accept.
func (p *process) refusedRightly(err error) bool {
	if p.rivalCameFirst && err != nil && strings.Contains(err.Error(), `consumer "`+rival+`" already reads`) {
		return true
	}
	m := p.mistake
	if m == nil || err == nil || !strings.Contains(err.Error(), `consumer "`+m.release.name[m.of]+`"`) {
		return false
	}
	if strings.Contains(err.Error(), m.refusal) {
		p.occurred("refused: " + m.name)
		return true
	}

	// If a rename gives the name back during the checks, only their first finding is left.
	if m.name == anOldBinary && !m.visible() && strings.Contains(err.Error(), "seems to replace") {
		return true
	}
	return p.makesOtherKeys() && (isGap(err) || strings.Contains(err.Error(), "--identity") || strings.Contains(err.Error(), "already reads"))
}

// makesOtherKeys reports whether the process can't find the claims of the others.
func (p *process) makesOtherKeys() bool {
	r := p.release
	isRenamed := r.name[consumerRole] == rival || r.name[consumerRole] == undeclared
	return r.otherKeys || r.otherHeader || isRenamed || (r.scope == "topic") != p.on["topic"]
}

func (w *world) switchedScope() *mistake {
	r := w.releases[0]
	if r.scope = "topic"; w.on["topic"] {
		r.scope = pick(w.random, "", "global")
	}
	if !w.keysAreFixed() {
		return nil
	}
	return &mistake{"a switched scope", r, consumerRole, "--identity", func() bool { return true }}
}

func (w *world) otherHeader() *mistake {
	r := w.releases[0]
	r.otherHeader = true
	if !w.keysAreFixed() {
		return nil
	}
	return &mistake{"an ID from another header", r, consumerRole, "--identity", func() bool { return true }}
}

// keysAreFixed reports whether a worker must refuse another Config.ID or Config.Scope. If it accepted
// one, the right releases would be refused from then on.
func (w *world) keysAreFixed() bool {
	return w.memory.started[consumerRole] != nil && !w.confirmed && w.hasLastingClaim()
}

// forgottenRename gives the consumer a new name, whether or not its workers run. It is not tried
// during a declared rename, which moves the settings before the claims.
func (w *world) forgottenRename() *mistake {
	r := w.releases[0]
	if w.memory.started[consumerRole] == nil || !w.hasLastingClaim() || w.on["rename"] {
		return nil
	}
	r.name[consumerRole] = undeclared
	return &mistake{"a forgotten rename", r, consumerRole, "seems to replace", func() bool { return true }}
}

// hasLastingClaim reports whether the consumer has a claim that stays for some minutes.
func (w *world) hasLastingClaim() bool {
	return (!w.on["retention"] || time.Since(w.began) < retention/2) &&
		slices.ContainsFunc(w.sortedItems(), func(it *item) bool { return it.is("m") && it.done > 0 })
}

const anOldBinary = "an old binary"

func (w *world) oldBinary(of role) *mistake {
	r, renames := w.releases[0], w.renames
	if r.name[of], r.renamed[of] = w.memory.former[of], false; r.name[of] == "" {
		return nil
	}
	return &mistake{anOldBinary, r, of, "was renamed", func() bool { return w.renames == renames }}
}

func (w *world) secondConsumer() *mistake {
	r, first := w.releases[0], w.live[0]
	if first == nil || !first.isHeard(consumerRole) {
		return nil
	}
	r.name[consumerRole], r.renamed[consumerRole] = rival, false
	heard := first.heard[consumerRole]
	return &mistake{"a second consumer", r, consumerRole, "already reads", func() bool {
		return first.isHeard(consumerRole) && !first.outdated[consumerRole] && time.Since(heard) < heardFor
	}}
}

// editedID must raise no alarm, although its worker finds no claims. The settings show the edit only
// if the right releases have no function.
func (w *world) editedID() *mistake {
	r := w.releases[0]
	shows := !r.ownID
	if shows && !w.keysAreFixed() {
		return nil
	}

	r.ownID, r.otherKeys = true, true
	return &mistake{"an edited ID", r, consumerRole, "other claim keys", func() bool { return shows }}
}
