package sim

import (
	"context"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
)

// memory is what the database should remember of each role. A restore takes it back.
type memory struct {
	former  [2]string   // the name that it has lost last
	started [2]*release // of the last worker that has stored its settings
}

func (s store) ReadSettings(ctx context.Context) (map[string]settings.Settings, time.Time, error) {
	return call2(ctx, s.p, reads, "read-settings", func(ctx context.Context) (map[string]settings.Settings, time.Time, error) {
		return s.Database.ReadSettings(ctx)
	})
}

func (s store) HasClaims(ctx context.Context, consumer string, since time.Time) (bool, error) {
	return call(ctx, s.p, reads, "find-claims", func(ctx context.Context) (bool, error) { return s.Database.HasClaims(ctx, consumer, since) })
}

func (s store) ChangeSettings(ctx context.Context, consumer string, change settings.ChangeFunc) error {
	p := s.p
	return s.inTurn(ctx, transactions, "change-settings "+consumer, func(ctx context.Context) error {
		var before, after settings.Settings
		var at time.Time
		err := s.Database.ChangeSettings(ctx, consumer, func(s *settings.Settings, now time.Time) {
			before, at = *s, now
			before.Changed = maps.Clone(s.Changed)
			change(s, now)
			after = *s
		})
		p.locked(func() {
			switch {
			case err != nil || p.isCommand:
			case after.LostAt.Equal(at):
				p.checkAlarm()
			case len(after.Gap.To) > 0: // a start that passes removes it
			default:
				p.checkStart(consumer, before.Changed, after.Changed, at)
			}
		})
		return err
	})
}

// risks says for each setting whether the step from one release to the next needs a warning.
func risks(of role, from, to release) map[string]bool {
	if of == effectRole {
		return map[string]bool{"Rate": from.rated && !to.rated}
	}
	return map[string]bool{
		"Retention": from.keepsLong && !to.keepsLong,
		"Entity":    from.entity && !to.entity,
	}
}

var warnedSettings = []string{"Retention", "Entity", "Rate"}

// checkStart checks the warnings that are stored before and after a worker's start. It needs
// the lock.
func (p *process) checkStart(consumer string, before, after map[string]time.Time, now time.Time) {
	var due, undone map[string]bool
	of, ok := roleOf(consumer)
	if ok && consumer == p.storedName(of) {
		if last := p.memory.started[of]; last != nil {
			due, undone = risks(of, *last, p.release), risks(of, p.release, *last)
		}
		p.memory.started[of] = &p.release
	}
	for _, field := range warnedSettings {
		switch {
		case after[field].Equal(now) && due[field]:
			p.occurred("warned: " + field)
			p.owed[consumer] = append(p.owed[consumer], field)
		case due[field]:
			p.violate("no warning", "%s has changed %s of %s", p.name, field, consumer)
		case undone[field]:
			if !after[field].IsZero() {
				p.violate("false warning", "%s has undone the change of %s, but the warning stays", p.name, field)
			} else if !before[field].IsZero() {
				p.occurred("a rollback ends a warning")
			}
		case after[field].After(before[field]):
			p.violate("false warning", "%s stores that %s of %s has changed", p.name, field, consumer)
		case after[field].Before(before[field]):
			p.violate("no warning", "the start of %s has ended the warning of %s", p.name, field)
		}
	}
}

// confirm is a person who accepts the changed settings.
func (w *world) confirm() {
	var p *process
	var consumer string
	w.locked(func() {
		if !w.halted && w.memory.started[consumerRole] != nil {
			p, consumer, w.confirmed = w.newCommand("consumers confirm --identity", false), w.storedName(consumerRole), true
		}
	})
	if p != nil {
		// The person doesn't insist. A rename may also have taken the name.
		_ = runCommand(p, func(p *process, o *operate.Operator) (*operate.Plan[operate.Change], error) {
			return o.PlanConfirmIdentity(p.ctx, consumer, nil)
		})
	}
}
