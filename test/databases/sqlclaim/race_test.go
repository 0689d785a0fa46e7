package sqlclaim_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A caller is a consumer in another language. After a rename it goes on as "stock".
type caller struct {
	*site
	name, level string
}

func (c *caller) handle(id string) {
	done := await.Within(2*time.Minute, func() bool {
		tx := c.begin("SET TRANSACTION ISOLATION LEVEL " + c.level)
		result := c.ask(tx, "@.claim($1, $2, 'x')", c.name, id)
		switch {
		case result == fresh:
			_, _ = tx.Exec(c.ctx, c.sql("INSERT INTO @.ledger VALUES ($1, 'SQL')"), id) // COMMIT reports a failure
		case result == renamed:
			c.name = "stock"
		case !slices.Contains([]string{duplicate, inFlight, tryAgain, moving}, result):
			c.Errorf("message %s in %s: %s", id, c.level, result)
		}
		return tx.Commit(c.ctx) == nil || c.Failed()
	})
	if !done {
		c.Errorf("message %s is still refused in %s", id, c.level)
	}
}

// A race gives each message to a Go worker and to three callers at the same moment.
type race struct {
	*site
	broker  *membroker.Broker
	callers []*caller
	sent    int
}

func newRace(s *site) *race {
	return &race{site: s, broker: newBroker(), callers: []*caller{{s, name, "READ COMMITTED"}, {s, name, "REPEATABLE READ"}, {s, name, "SERIALIZABLE"}}}
}

func (r *race) start(w *worker.Worker) (stop func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	await.Success(r, w.Ready)
	return func() {
		cancel()
		must.Succeed(r, <-ended)
	}
}

func (r *race) send(n int) {
	for range n {
		id, earlier := strconv.Itoa(r.sent), strconv.Itoa(r.sent/2)
		r.sent++
		var all sync.WaitGroup
		for _, c := range r.callers {
			all.Go(func() {
				c.handle(id)
				c.handle(earlier)
			})
		}
		must.Get(0, r.broker.Publisher().Publish(r.ctx, []*yekbar.Message{{ID: id, Topic: "orders", Payload: []byte("x")}}))
		all.Wait()
	}
}

func (r *race) wantEachOnce() {
	await.True(r, 2*time.Minute, "the acknowledgements", func() bool { return r.broker.Counts("orders").Acked >= r.sent })
	r.want("changes and messages", r.ask(r.pool, "count(*) || ' ' || count(DISTINCT id) FROM @.ledger"), fmt.Sprint(r.sent, r.sent))
	r.Logf("Go has applied %s of %d", r.ask(r.pool, "count(*) FROM @.ledger WHERE side = 'Go'"), r.sent)
}

func runRace(s *site) {
	r := newRace(s)
	stop := r.start(newWorker(r.broker, s.consumer(name, yekbar.Config{})))
	defer stop()
	r.send(40)
	if !testing.Short() {
		r.send(460)
	}
	r.wantEachOnce()
}

func TestSQLAndAWorkerRaceForTheSameMessages(t *testing.T) {
	prove(t, runRace, twin{"RETURN key", "RETURN ' ' || key"})
}

func TestTheRaceBehindPgBouncer(t *testing.T) {
	t.Parallel()
	s := newSite(t, servers.PgBouncer(t))
	runRace(s)
	s.want("a claim without a transaction", s.ask(s.pool, claimOrder), outside)
}

func TestTheRaceDuringARollingRename(t *testing.T) {
	servers.Long(t)
	prove(t, func(s *site) {
		r := newRace(s)
		stopOld := r.start(newWorker(r.broker, s.consumer(name, yekbar.Config{})))
		r.send(100)
		stopNew := r.start(newWorker(r.broker, s.consumer("stock", yekbar.Config{}), name))
		defer stopNew()
		r.send(100)
		stopOld()
		await.True(s, 3*time.Minute, "the new name", func() bool {
			r.send(50)
			return r.callers[0].name == "stock"
		})
		r.send(100)
		r.wantEachOnce()
	}, twin{"f.renamed_to = consumer", "false"})
}
