package yekbartest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A trial is one check on its own database.
type trial[Tx any] struct {
	*proof[Tx]
	Instance[Tx]
	t       testing.TB
	check   check[Tx]
	ctx     context.Context
	process *yekbar.Consumer[Tx]

	described []*yekbar.Message // the samples, with the ordering keys that the consumer reads

	backend storage.Backend // of Instance.Store
}

func newTrial[Tx any](t testing.TB, p *proof[Tx], c check[Tx]) (r *trial[Tx], err error) {
	t.Helper()
	r = &trial[Tx]{proof: p, Instance: p.New(t), t: t, check: c, ctx: t.Context()}
	if r.Store == nil || r.Consumer == nil {
		return nil, errors.New("yekbartest: the Instance needs Store and Consumer")
	}
	if r.backend, err = storage.Of(r.Store); err != nil {
		return nil, fmt.Errorf("yekbartest: Instance.Store: %w", err)
	}
	if m := storage.MigratorOf(r.backend); m != nil {
		if err := m.Migrate(r.ctx); err != nil {
			return nil, fmt.Errorf("yekbartest: create Yekbar's tables: %w", err)
		}
	}
	if r.process, err = r.startProcess(); err != nil {
		return nil, err
	}
	for _, m := range r.Messages {
		r.described = append(r.described, r.process.Describe(m))
	}
	return r, nil
}

// startProcess returns a consumer that remembers nothing of earlier deliveries.
func (r *trial[Tx]) startProcess() (*yekbar.Consumer[Tx], error) {
	c, err := r.Consumer(&faultyStore[Tx]{r.Store})
	if err != nil {
		return nil, fmt.Errorf("yekbartest: Instance.Consumer: %w", err)
	}
	return c, nil
}

// disturb delivers m with a fault. If m fails, the state must be as before.
func (r *trial[Tx]) disturb(process *yekbar.Consumer[Tx], m *yekbar.Message, f *fault) (applied bool, err error) {
	before, err := r.stateWith(Output.String)
	if err != nil {
		return false, err
	}
	defer f.endContexts()
	if _, err := process.Process(f.in(r.ctx), m); err == nil {
		return true, nil
	}
	after, err := r.stateWith(Output.String)
	if err != nil {
		return false, err
	}
	return false, r.wantSame(before, after, r.describe(m)+" was rolled back, but has changed the state", writesOutside)
}

// spareRounds is how often messages are delivered again although none has succeeded.
// A connection that a fault has broken can still hold a claim for a moment.
const spareRounds = 3

// deliverAndCompare delivers messages as a worker does: one that fails comes again after
// the others, and later ones of its lane wait. Then the state must be the same as after
// Messages[last] without faults. what describes the fault.
func (r *trial[Tx]) deliverAndCompare(last int, what string, ms ...*yekbar.Message) error {
	for rounds := len(ms) + spareRounds; len(ms) > 0; rounds-- {
		var again []*yekbar.Message
		waits := map[int]bool{}
		for _, m := range ms {
			if !waits[r.laneOf(m)] {
				_, err := r.process.Process(r.ctx, m)
				if err == nil {
					continue
				}
				if yekbar.IsPermanent(err) || rounds == 0 {
					return r.failure(fmt.Sprintf("%s; %s would become a dead letter: %v", what, r.describe(m), err),
						"The handler depends on an earlier attempt or message. If a message can come too early, return an error that is not permanent.")
				}
			}
			again, waits[r.laneOf(m)] = append(again, m), true
		}
		ms = again
	}
	return r.compare(r.clean[last], what, r.check.likely)
}

// compare returns a *Failure if the state is not the expected one.
func (r *trial[Tx]) compare(expected, what, likely string) error {
	found, err := r.state()
	if err != nil {
		return err
	}
	return r.wantSame(expected, found, what, likely)
}

func (r *trial[Tx]) wantSame(expected, found, what, likely string) error {
	if found == expected {
		return nil
	}
	f := r.failure(what, likely)
	f.Expected = expected
	f.Found = found
	return f
}

func (r *trial[Tx]) failure(what, likely string) *Failure {
	return &Failure{Check: r.check.name, Guarantee: r.check.guarantee, What: what, Likely: likely}
}

func (r *trial[Tx]) identity(m *yekbar.Message) string {
	claim, _ := r.process.Identify(m) // Process reports the same error
	return claim.MessageID
}

func (r *trial[Tx]) describe(m *yekbar.Message) string {
	return fmt.Sprintf("message %d (%q)", slices.Index(r.Messages, m)+1, r.identity(m))
}
