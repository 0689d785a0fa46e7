package brokertest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// A Fixture is one new, empty subscription of a broker. Source, Publisher and
// Topic are required.
type Fixture struct {
	// Source opens another source of the subscription. The suite closes it.
	Source func(ctx context.Context) (broker.Source, error)
	// Publisher opens a publisher. The suite closes it.
	Publisher func(ctx context.Context) (broker.Publisher, error)
	// Topic is the topic from which the sources receive.
	Topic string
	// Unroutable is a topic whose messages the broker can't route. Default: none.
	Unroutable string
	// PublishUndecodable publishes to Topic, without the adapter, bytes that can't
	// be decoded as a message. It returns a part of these bytes.
	PublishUndecodable func(ctx context.Context) ([]byte, error)
	// Stop makes the broker unreachable. Start makes it reachable again, with all
	// its messages.
	Stop, Start func() error
	// Recreate deletes the subscription and the stream, queue or topic that it
	// reads, with all messages, and creates both again. Open sources and
	// publishers stay open. Default: nil, because the broker has no such thing.
	Recreate func(ctx context.Context) error
	// Unnoticed is the reason why a source without messages can't notice an
	// outage, such as a lock that affects writers only. Default: "", it notices.
	Unnoticed string
	// FetchesAhead is the reason why a source holds messages that Receive has not asked
	// for, such as a client that calls back. The suite then skips the check that a
	// second source gets these messages. Default: "", it doesn't.
	FetchesAhead string
	// AnewHeaders names the headers that change with each delivery, such as a
	// signature with its time. Default: none.
	AnewHeaders []string
	// AcksSurvive says that Stop loses no confirmed acknowledgement. A server that
	// writes to disk late can lose some when it is killed. Then the message is
	// delivered again, and its claim makes it a duplicate.
	AcksSurvive bool
	// Patience is how long something that must happen may take, in addition to
	// leases and delays. Default: 60 s.
	Patience time.Duration
	// HeaderValues are values outside of printable ASCII that the broker can
	// carry in a header, such as []byte{0xff}.
	HeaderValues [][]byte
	// FoldsNames says that the broker ignores the case of header names.
	FoldsNames bool

	another func() *Fixture // opens a second subscription
}

// Run runs the suite. It calls open for every check, from several goroutines.
// Don't call t.Parallel before it: the suite counts the goroutines of the process,
// and would take those of other tests for a leak.
func Run(t *testing.T, open func(t *testing.T) *Fixture) {
	// This check runs first and alone, because it counts the process's goroutines.
	t.Run(goroutineCheck.name, func(t *testing.T) { runCheck(t, goroutineCheck, open) })
	t.Run("suite", func(t *testing.T) {
		for _, c := range parallelChecks() {
			t.Run(c.name, func(t *testing.T) {
				if !c.alone {
					t.Parallel()
				}
				runCheck(t, c, open)
			})
		}
	})
}

// RunOutage runs only the checks that stop the broker. Use it for a broker that the
// parallel tests of Run share. Its Fixture needs Stop and Start.
func RunOutage(t *testing.T, open func(t *testing.T) *Fixture) {
	for _, c := range parallelChecks() {
		if c.outage {
			t.Run(c.name, func(t *testing.T) { runCheck(t, c, open) })
		}
	}
}

// WaitsForLease reports whether the check that t runs may wait until a lease has ended. Call
// it in open. Such a check needs a lease of a few seconds. Give the others 30 s, so that
// they also pass on a busy machine.
func WaitsForLease(t *testing.T) bool {
	return slices.ContainsFunc(parallelChecks(), func(c check) bool {
		return c.lease && strings.Contains(t.Name(), "/"+strings.ReplaceAll(c.name, " ", "_"))
	})
}

func parallelChecks() []check {
	return slices.Concat(deliveryChecks, settleChecks, closeChecks, outageChecks, contentChecks, publishChecks, recreateChecks,
		distinctChecks, workerChecks, workerLeaseChecks, workerOutageChecks, workerCrashChecks)
}

func runCheck(t *testing.T, c check, open func(t *testing.T) *Fixture) {
	t.Helper()
	f := *open(t)
	f.another = func() *Fixture { return open(t) }
	skip, err := perform(t.Context(), c, &f)
	switch {
	case err != nil:
		t.Error(err)
	case skip != "":
		t.Skip(skip)
	}
}
