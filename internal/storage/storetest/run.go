package storetest

import (
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// patience limits each check. A healthy store needs a fraction of it.
const patience = 2 * time.Minute

// Run runs every check as a parallel subtest. The subtest's name is the
// guarantee that the check tests.
func Run[Tx any](t *testing.T, f Fixture[Tx]) {
	if f.New == nil {
		t.Fatal("storetest: Fixture.New is missing")
	}
	for _, c := range checks[Tx]() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			runCheck(t, f, c)
		})
	}
}

// A check tests one guarantee, or several that break together. This package's
// tests have a wrong store for each check, which the check must reject.
type check[Tx any] struct {
	name string // the guarantee
	run  func(*env[Tx])
	// single runs the check a second time, with a pool of one connection.
	single bool
}

func checks[Tx any]() []check[Tx] {
	return slices.Concat(
		claimChecks[Tx](), raceChecks[Tx](), entityChecks[Tx](), handlerChecks[Tx](), batchChecks[Tx](), failureChecks[Tx](), blameChecks[Tx](), contextChecks[Tx](),
		boundaryChecks[Tx](), bindChecks[Tx](), holdChecks[Tx](), parkAllChecks[Tx](), standInChecks[Tx](), versionChecks[Tx](), ignoredChecks[Tx](), envelopeChecks[Tx](), heldChecks[Tx](), dueChecks[Tx](), attemptChecks[Tx](), scheduleChecks[Tx](),
		outboxChecks[Tx](), outboxQueueChecks[Tx](), effectChecks[Tx](), effectCallChecks[Tx](), effectOperatorChecks[Tx](), timerChecks[Tx](),
		operatorChecks[Tx](), publicChecks[Tx](), byHandChecks[Tx](), surveyChecks[Tx](), auditChecks[Tx](), eraseChecks[Tx](), replayChecks[Tx](), bulkChecks[Tx](), retentionChecks[Tx](), registryChecks[Tx](), minuteChecks[Tx](), rateChecks[Tx](), statementChecks[Tx](), schemaChecks[Tx](), mapChecks[Tx](), trailChecks[Tx](),
	)
}

func runCheck[Tx any](t testing.TB, f Fixture[Tx], c check[Tx]) {
	c.run(newEnv(t, f, f.New))
	if c.single && f.NewSingle != nil && !t.Failed() {
		t.Log(testrun.Note + "the check runs again, with a pool of one connection")
		e := newEnv(t, f, f.NewSingle)
		e.Blocked = nil // transactions wait for the connection, not for a lock
		c.run(e)
	}
}
