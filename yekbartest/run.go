package yekbartest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

// A Fixture describes the consumer to test.
type Fixture[Tx any] struct {
	// Messages are samples with different IDs, in an order in which the handler can
	// apply them. Include two that change the same row. Required.
	Messages []*yekbar.Message
	// Order is the order that your worker keeps. With worker.ByKey, samples with the same
	// ordering key keep their order in all checks, also if Config.OrderingKey reads it from
	// the payload. With worker.Strict all samples do. Set
	// worker.Config.Order to the same value: the worker then refuses a broker that can't
	// keep it. Default: no order, whatever the keys are, as over NATS, Redis and webhooks.
	Order worker.Order
	// New makes a new database with your tables and their first rows. It is called
	// at least once for each check, and cleans up with t.Cleanup. Required.
	New func(t testing.TB) Instance[Tx]
	// Describe returns the line of the state for a planned effect or a message in the
	// outbox. Use it to leave out values that come from a sequence, the clock or chance.
	// Return "" for an output that rightly depends on the order of the samples. An output
	// that outlives a rollback is found in any case. Default: Output.String.
	Describe func(Output) string
	// WantOutputs are these lines after all samples, in any order. An empty slice wants
	// none. Default: nil, which accepts any.
	WantOutputs []string
	// Skip names checks that don't apply to your consumer. WithoutFaults can't be
	// skipped. Default: all checks run.
	Skip []Check
}

// An Instance is one new database, and the consumer for it.
type Instance[Tx any] struct {
	// Store is the store over the new database. Run creates Yekbar's tables in it. Required.
	Store yekbar.Store[Tx]
	// Consumer makes your consumer as your service does. It must use s, which is Store
	// with faults. Each call stands for the start of another process. Required.
	Consumer func(s yekbar.Store[Tx]) (*yekbar.Consumer[Tx], error)
	// State describes the data that the messages change, one fact a line. The order
	// of the lines doesn't matter. [Rows] makes a State from queries. Leave out values
	// that come from a sequence, the clock or chance.
	//
	// Planned effects and the outbox are always a part of the state. So State may be nil
	// if the handler changes nothing else.
	//
	// To find repeated calls to another service, add a line for each call that your
	// fake of that service has got.
	State func(ctx context.Context) (string, error)
}

// Run tests a consumer, with one subtest for each [Check]. It stops at the first one
// that fails, because the later ones would fail for the same reason. A check that
// can't make its fault is skipped, and says why.
func Run[Tx any](t *testing.T, f Fixture[Tx]) {
	t.Helper()
	p := &proof[Tx]{Fixture: f}
	for _, c := range checks[Tx]() {
		passed := t.Run(string(c.name), func(t *testing.T) {
			t.Helper()
			if err := p.run(t, c); errors.Is(err, errNotTested) {
				t.Skip(err) // NOT TESTED, and why
			} else if err != nil {
				t.Fatal(err)
			}
		})
		if !passed {
			return
		}
	}
}

// Try is like [Run], but returns the first failure instead of failing the test. Use it
// to show that your samples catch a handler that is wrong on purpose. The error is a
// *[Failure] if the consumer breaks a guarantee.
func Try[Tx any](t testing.TB, f Fixture[Tx]) error {
	t.Helper()
	p := &proof[Tx]{Fixture: f}
	for _, c := range checks[Tx]() {
		if err := p.run(t, c); errors.Is(err, errNotTested) {
			t.Logf("%s: %v", c.name, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// A proof has the data that all checks of a consumer share.
type proof[Tx any] struct {
	Fixture[Tx]
	clean []string // clean[i] is the state after Messages[i], without faults
}

// run runs one check on a new database.
func (p *proof[Tx]) run(t testing.TB, c check[Tx]) error {
	t.Helper()
	if len(p.Messages) == 0 || slices.Contains(p.Messages, nil) || p.New == nil {
		return errors.New("yekbartest: the Fixture needs New, and Messages that are not nil")
	}
	if c.name != WithoutFaults {
		if slices.Contains(p.Skip, c.name) {
			return notTested("Fixture.Skip names this check")
		}
		if p.clean == nil { // go test -run has left out the first subtest
			if err := p.run(t, checks[Tx]()[0]); err != nil {
				return err
			}
		}
	}
	r, err := newTrial(t, p, c)
	if err != nil {
		return err
	}
	return c.run(r)
}
