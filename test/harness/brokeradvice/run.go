// Package brokeradvice follows the advice of the broker adapters on real servers.
//
// Each adapter's tests have tables of rows. A row causes a message, and does what the message says.
// The message must then end: in the service, in yekbar doctor and in yekbar status. Every order
// that was sent on the way must have taken effect once.
package brokeradvice

import (
	"log"
	"log/slog"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A Row is one message, and one way to follow it. S embeds *Site, and adds a broker's tools.
type Row[S site] struct {
	Name  string
	Cause func(S)
	// Says is a literal part of the message, and In is where it shows. A row without them is for
	// a cause that must need no person.
	In   Place
	Says string
	// Follow does what the message says. It is nil if the service goes on by itself. A service
	// that was refused starts again afterwards.
	Follow func(S)
}

type site interface{ site() *Site }

func (s *Site) site() *Site { return s }

// atOnce is how many rows run at the same time. They mostly wait.
const atOnce = 12

// adapterLog has what the adapters of all rows log.
var adapterLog brokersuite.Log

// Run runs a table, as a long test. prepare fills in a new site. Run replaces the default logger,
// so t must not be parallel.
func Run[S site](t *testing.T, prepare func(*Site) S, rows []Row[S]) {
	servers.Long(t)
	servers.Build(t, "cmd/yekbar")
	servers.ShareSlot(t)

	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(adapterLog.Logger())

	var running sync.WaitGroup
	places := make(chan struct{}, atOnce)
	for _, row := range rows {
		places <- struct{}{}
		running.Go(func() {
			defer func() { <-places }()
			t.Run(row.Name, func(t *testing.T) { row.run(prepare(newSite(t))) })
		})
	}
	running.Wait()
}

func (r Row[S]) run(tools S) {
	s := tools.site()
	defer s.Stop()

	if r.Cause != nil {
		r.Cause(tools)
	}
	if r.Says != "" {
		s.See(r.In, r.Says)
	}
	if r.Follow != nil {
		r.Follow(tools)
	}

	s.Work()
	s.awaitCalm(r.Says)
	s.awaitOrders()
}
