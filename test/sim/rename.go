package sim

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// heardFor is how long a worker's row of minutes shows that it runs.
const heardFor = 4*minutes.Every - time.Second

func (s store) Register(ctx context.Context, r storage.Registration) error {
	return s.inTurn(ctx, writes, "register "+r.Consumer, func(ctx context.Context) error {
		err := s.Database.Register(ctx, r)
		s.p.locked(func() {
			if (err == nil || errors.Is(err, settings.ErrMoveWaits)) && len(r.FormerNames) > 0 {
				s.p.noteRename(r.FormerNames[0])
			}
			if err == nil && r.Consumer == rival && !s.p.mistake.visible() {
				s.p.rivalCameFirst = true
			}
			if err == nil && s.p.memory.former[effectRole] != "" && r.Consumer == s.p.storedName(effectRole) {
				s.p.noteMoved(r.Consumer)
			}
		})
		return err
	})
}

// planUnderFormerName lets an old binary without workers serve a request, if the effect was
// renamed. No worker starts after it, so a running one must move the call.
func (w *world) planUnderFormerName() bool {
	var p *process
	var it *item
	w.locked(func() {
		if old := w.oldBinary(effectRole); old != nil {
			p, it = w.newMistaken(old), w.newItem("h", "", "")
			w.add(it, "unordered")
		}
	})
	if p == nil {
		return false
	}
	answer := p.post(background, it)
	w.locked(func() {
		it.discarded = answer.Code != http.StatusCreated // an outage has lasted into the calm
		p.suffer("kill")
	})
	return true
}

// The following methods need the lock.

// noteRename notes that the process has made a name a former one, or found it so.
func (p *process) noteRename(former string) {
	of, _ := roleOf(former)
	if p.memory.former[of] == former {
		return
	}
	p.log("*** %s: renames %s", p.name, former)
	if p.memory.started[of] != nil {
		p.occurred([...]string{"a consumer is renamed", "an effect is renamed"}[of])
	}
	if p.memory.former[of] != "" {
		p.occurred("a rename is reversed")
	}
	p.memory.former[of] = former
	p.renames++
	p.noteFault(settings.RenameNotice)
	for _, old := range p.all {
		if old.release.name[of] == former {
			if old.isHeard(of) && old.heardSince[of].Before(p.startedAt) && !old.outdated[of] {
				p.violate("rename", "%s takes the name %s from %s, which has been running all the time", p.name, former, old.name)
			}
			old.outdated[of] = true
			if old.ctx.Err() == nil && !old.heard[of].IsZero() {
				p.occurred("a silent worker loses its name")
			}
		}
	}
}

// noteMoved notes that all effects now wait under one name. An effect that a worker has taken
// already can't wait for those that have joined its line.
func (w *world) noteMoved(name string) {
	for _, it := range w.items {
		for a := it.before; it.taken && a != nil; a = a.before {
			it.outOfLine = it.outOfLine || a.done == 0 && a.plannedAs != it.plannedAs
		}
	}
	for _, it := range w.items {
		if it.is("e") && it.plannedAs != name {
			if it.plannedAs = name; it.done == 0 && !it.discarded {
				w.occurred("a waiting effect moves")
			}
		}
	}
}

// storedName returns the name under which the database has the claims of a role.
func (w *world) storedName(of role) string {
	if former := w.memory.former[of]; former != "" {
		return otherName(former)
	}
	return names[of][0]
}

// checkName checks a committed claim. A worker that was away for long enough to seem dead must
// find out first whether it still has its name.
func (p *process) checkName(c yekbar.Claim, wasAway bool) {
	if wasAway && c.Consumer == p.memory.former[consumerRole] {
		p.violate("rename", "%s comes back, and applies %s under the former name %s", p.name, c.MessageID, c.Consumer)
	}
}

// isShadow reports whether a worker has held a message under the former name, although the new
// name has its claim. A worker that froze in the middle of an attempt can do that. The next
// move must drop the row or make it a dead conflict, so the checks and people leave it alone.
func (w *world) isShadow(h *yekbar.HeldMessage) bool {
	if h.Consumer != w.memory.former[consumerRole] {
		return false
	}
	_, err := w.orders.db.Claim(background, w.storedName(consumerRole), h.MessageID)
	return err == nil
}

// noteHeard notes a stored row of minutes.
func (p *process) noteHeard(of role, row storage.WorkerMinute) {
	if !p.isHeard(of) {
		p.heardSince[of] = time.Now()
	}
	if p.heard[of] = row.SeenAt; row.State == minutes.Stopped || p.ctx.Err() != nil {
		p.heard[of] = time.Time{}
	}
}

// isHeard reports whether the database shows that the process's worker runs.
func (p *process) isHeard(of role) bool { return !p.dead && time.Since(p.heard[of]) < heardFor }

// endedByRename reports whether err tells of a rename that has taken a name from the process.
func (p *process) endedByRename(err error) bool {
	var renamed *yekbar.RenamedError
	if !errors.As(err, &renamed) {
		return false
	}
	of, ok := roleOf(renamed.Consumer)
	return ok && p.outdated[of]
}
