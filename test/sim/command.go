package sim

import (
	"errors"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// A command of the program yekbar is a process too. It has the faults of the storm, also
// outside of it, and may be killed after any of its calls.

// A planner returns the plan of a command.
type planner[R any] func(*process, *operate.Operator) (*operate.Plan[R], error)

// newCommand needs the lock.
func (w *world) newCommand(name string, sheltered bool) *process {
	p := w.newBareProcess(0, w.nextName("cli"))
	p.isCommand, p.sheltered, p.exposed = true, sheltered, !sheltered
	if w.on["kill"] && !sheltered {
		p.writesLeft = w.random.IntN(pick(w.random, 5, 20))
	}
	w.log("*** %s: yekbar %s", p.name, name)
	return p
}

func runCommand[R any](p *process, makePlan planner[R]) error {
	plan, err := makePlan(p, must.Get(operate.New(store{p.db, p})))
	if err == nil {
		_, err = plan.Apply(p.ctx, person)
	}
	p.locked(func() { p.log("*** %s%s", p.name, outcome(": it ends", "", err)) })
	return err
}

// insist repeats a command until it succeeds. Only a fault, a rename or a backlog may keep it from that.
func insist[R any](w *world, name string, makePlan planner[R]) {
	for faults, advised, over := 0, 0, false; !over; {
		var p *process
		var consumer string
		w.locked(func() { p, consumer = w.newCommand(name, faults >= 3), w.storedName(consumerRole) })
		err := runCommand(p, makePlan)
		w.locked(func() {
			switch {
			case errors.Is(err, operate.ErrPartly) && strings.Contains(err.Error(), timerName+" has "):
				w.violate("recovery", "yekbar %s waits for timers: %v", name, err)
			case err == nil || errors.Is(err, operate.ErrPartly):
			case p.dead:
				w.occurred("killed: " + name)
				faults++
			case consumer != w.storedName(consumerRole) && strings.Contains(err.Error(), "no --broker is that of"): // the person's --broker has the former name
			case p.troubledAt.IsZero():
				w.violate("command", "yekbar %s fails: %v", name, err)
			default:
				faults++
			}
			p.dead, over = true, err == nil || w.violation != ""
		})
		if err != nil && strings.Contains(err.Error(), "restart one of its workers") {
			if advised++; advised%10 == 0 {
				w.whileHalted(func() {})
			}
		}
		if !over {
			sleep(writes.late) // a person is slower than a late request
			w.pause(10 * time.Second)
		}
	}
}

// await returns when a condition holds, or the run has failed. It asks with the lock.
func (w *world) await(holds func() bool) {
	for over := false; !over; {
		w.pause(5 * time.Second)
		w.locked(func() { over = w.violation != "" || holds() })
	}
}
