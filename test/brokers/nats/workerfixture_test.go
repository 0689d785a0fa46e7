package nats

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// waitTimeout limits each wait.
const waitTimeout = 60 * time.Second

// A workerFixture is a database and a subscription for worker processes.
type workerFixture struct {
	t      *testing.T
	config workerChild
	store  brokersuite.Store
	*brokersuite.Database
	sub     *subscription
	process *workerProcess // the last one that was started
}

// eachStore runs a test with each database, and with PostgreSQL through both stores.
func eachStore(t *testing.T, lease time.Duration, test func(p *workerFixture)) {
	for _, name := range []string{"pgxstore", "sqlstore pgx", "sqlstore MariaDB", "sqlstore modernc"} {
		t.Run(name, func(t *testing.T) {
			kind := storeNamed(name)
			// A short lease needs a slot, so CI runs such a test on one store only.
			needsSlot := lease < servers.LongLease
			if kind.Second || needsSlot && name != "pgxstore" {
				servers.Long(t)
			}
			t.Parallel()
			test(newWorkerFixture(t, name, newSubscription(t, servers.NATS(t), lease)))
		})
	}
}

func newWorkerFixture(t *testing.T, store string, sub *subscription) *workerFixture {
	t.Helper()
	kind := storeNamed(store)
	p := &workerFixture{t: t, store: kind, sub: sub}
	p.config = workerChild{Store: store, Database: kind.New(t), Source: p.sub.url, Timeout: time.Second}
	db, err := kind.Open(t.Context(), p.config.Database, nil)
	p.check(err)
	p.Database = db
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	p.check(p.Store.Migrate(t.Context()))
	_, err = p.DB.ExecContext(t.Context(), "CREATE TABLE effects (id VARCHAR(40) NOT NULL)")
	p.check(err)
	return p
}

func (p *workerFixture) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// consumer returns a consumer in this process.
func (p *workerFixture) consumer(h brokersuite.Handler) worker.Processor {
	p.t.Helper()
	c, err := p.Consumer(h, yekbar.Config{})
	p.check(err)
	return c
}

// waitFor waits until done returns true.
func (p *workerFixture) waitFor(what string, done func() bool) {
	p.t.Helper()
	if !await.Within(waitTimeout, done) {
		p.t.Fatalf("after %v, still waiting for: %s; effects are %v, held %d", waitTimeout, what, p.effects(), len(p.held()))
	}
}

func insertEffect(m *yekbar.Message) string {
	return "INSERT INTO effects (id) VALUES ('" + m.ID + "')"
}

func (p *workerFixture) publish(ms ...*yekbar.Message) {
	p.t.Helper()
	publisher, err := natsbroker.NewPublisher(p.sub.js, natsbroker.PublisherConfig{})
	p.check(err)
	for _, m := range ms {
		m.Topic = p.sub.subject
		p.check(publisher.Publish(p.t.Context(), []*yekbar.Message{m}))
	}
}

// effects returns how often each message took effect.
func (p *workerFixture) effects() map[string]int {
	p.t.Helper()
	rows, err := p.DB.QueryContext(p.t.Context(), "SELECT id, count(*) FROM effects GROUP BY id")
	p.check(err)
	defer func() { _ = rows.Close() }()
	all := map[string]int{}
	for rows.Next() {
		var id string
		var n int
		p.check(rows.Scan(&id, &n))
		all[id] = n
	}
	p.check(rows.Err())
	return all
}

func (p *workerFixture) held() (all []*yekbar.HeldMessage) {
	p.t.Helper()
	for h, err := range p.Store.Held(p.t.Context(), yekbar.HeldFilter{}) {
		p.check(err)
		all = append(all, h)
	}
	return all
}

// failures returns how many failed attempts the database has.
func (p *workerFixture) failures() (n int) {
	p.t.Helper()
	p.check(p.DB.QueryRowContext(p.t.Context(), "SELECT coalesce(max(failed), 0) FROM "+p.store.Attempts).Scan(&n))
	return n
}

// A workerProcess runs runWorkerChild.
type workerProcess struct {
	*subprocess.Process
	fixture *workerFixture
}

func (p *workerFixture) startProcess() *workerProcess {
	p.t.Helper()
	p.process = &workerProcess{subprocess.Start(p.t, workerRole, p.config), p}
	return p.process
}

// waitRestarting waits until done returns true. It replaces a process that ends meanwhile,
// but not more than the given number of times, and returns how many it replaced.
func (p *workerFixture) waitRestarting(longest time.Duration, replacements int, done func() bool) (replaced int) {
	p.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	timeout := time.After(longest)
	for !done() {
		select {
		case <-tick.C:
		case <-p.process.Ended():
			if replaced == replacements {
				p.t.Fatalf("%d processes ended: effects are %v, held %d", replaced+1, p.effects(), len(p.held()))
			}
			replaced++
			p.startProcess()
		case <-timeout:
			p.t.Fatalf("after %v, effects are %v, held %d", longest, p.effects(), len(p.held()))
		}
	}
	return replaced
}

// waitForLine waits until the process prints a line.
func (h *workerProcess) waitForLine(want string) {
	h.fixture.t.Helper()
	_, err := h.WaitLine(waitTimeout, want)
	h.fixture.check(err)
}
