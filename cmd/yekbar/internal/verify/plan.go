package verify

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
)

// A fault publishes message i, and disturbs its handling. If it can't, the error is a notTested.
type fault func(t *trial, i int) error

// A plan describes one trial. A message has at most one fault in it, so that no worker's
// limit of attempts is used up.
type plan struct {
	faults    map[int]fault // by the index of the message
	longLease bool          // see Verifier.lease
	repeated  bool          // the plan has failed before; see trial.longWait
}

// spread returns plans that make all faults. faults[i] has those of message i.
func spread(faults [][]fault) (plans []plan) {
	for i, own := range faults {
		for n, f := range own {
			if n == len(plans) {
				plans = append(plans, plan{faults: map[int]fault{}})
			}
			plans[n].faults[i] = f
		}
	}
	return plans
}

func planCopies(c *cleanRun) []plan {
	last := len(c.messages) - 1
	return []plan{{faults: map[int]fault{last: publishCopies}}}
}

// planEachCommit plans a fault at each COMMIT of each message.
func planEachCommit(at func(commit) fault) func(*cleanRun) []plan {
	return func(c *cleanRun) []plan {
		faults := make([][]fault, len(c.messages))
		for i, m := range c.messages {
			for _, commit := range m.commits {
				faults[i] = append(faults[i], at(commit))
			}
		}
		return spread(faults)
	}
}

// planTransient lets each message's change fail, and then each statement and each COMMIT.
func planTransient(c *cleanRun) []plan {
	changing := c.changing()
	faults := make([][]fault, len(c.messages))
	for _, i := range changing[1:] {
		faults[i] = []fault{failChange}
	}

	// Messages that are alike share the other faults, which saves trials.
	for _, i := range changing {
		alike := c.alike(i)
		if alike[0] != i {
			continue
		}
		for n, f := range errorsOf(c.messages[i]) {
			j := alike[n%len(alike)]
			faults[j] = append(faults[j], f)
		}
	}

	first := plan{faults: map[int]fault{changing[0]: failChange}, longLease: true}
	return append([]plan{first}, spread(faults)...)
}

// errorsOf returns a fault for each point at which a message's transactions can fail. Broken
// connections come last, because a worker that doesn't connect again ends the check.
func errorsOf(m cleanMessage) []fault {
	var errors, cuts []fault
	for _, s := range m.statements {
		if s.canConflict() {
			errors = append(errors, failStatement(s, proxy.Fail))
		} else {
			cuts = append(cuts, failStatement(s, proxy.CutBefore))
		}
	}
	for _, c := range m.commits {
		errors = append(errors, failCommit(c))
		cuts = append(cuts, cutCommit(c))
	}
	return append(errors, cuts...)
}

func planUnique(c *cleanRun) []plan {
	if len(c.otherKeys) == 0 {
		return nil
	}
	faults := make([][]fault, len(c.messages))
	for _, i := range c.changing() {
		faults[i] = []fault{violateKey}
	}
	return spread(faults)
}

// lease returns the lease of a trial's queue.
//
// When a lease ends, the broker sends a copy that is in no plan. That copy would make up for
// a message that the worker is about to drop. So the lease is much longer than the worker
// has needed without faults. It isn't endless, because after an error many right workers
// simply leave a message to its lease.
//
// A worker may also be slow only after an error. To find that out, one plan has a long lease.
func (v *Verifier) lease(p plan) time.Duration {
	const shortest = 3 * time.Second
	lease := max(shortest, v.Timeout/2)
	if len(p.faults) > 0 {
		lease = shortest + 2*v.clean.longestHold
	}
	if p.longLease {
		lease += v.Timeout / 4
	}
	return lease.Round(time.Second) // for SQS
}
