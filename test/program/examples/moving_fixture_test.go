package examples_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/test/sim/overlay"
)

const movingFolder = "../../../examples/moving"

// buildMoving builds a program of examples/moving. Old and new texts of its main.go alternate
// in edits.
func buildMoving(t *testing.T, name string, edits ...string) string {
	folder, dir := must.Get(filepath.Abs(filepath.Join(movingFolder, name))), t.TempDir()
	var all []overlay.Edit
	for i := 0; i < len(edits); i += 2 {
		all = append(all, overlay.Edit{File: "main.go", Old: edits[i], New: edits[i+1]})
	}
	program := filepath.Join(dir, name)
	if out, err := exec.Command("go", "build", "-C", folder, "-overlay", must.Get(overlay.Write(dir, folder, all...)), "-o", program).CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", name, err, out)
	}
	return program
}

// A priceList has the servers, the producer and the one process of examples/moving.
type priceList struct {
	*testing.T
	env []string
	db  *sql.DB
	js  jetstream.JetStream

	program string // the path of the last one that was started
	process *subprocess.Process

	mu     sync.Mutex
	latest map[string]int // an article's prices are 1, 2, 3 …
}

func newPriceList(t *testing.T) *priceList {
	database, server := servers.PostgreSQL(t), servers.StartNATS(t, servers.Options{}).URL()
	nc := must.Get(nats.Connect(server))
	t.Cleanup(nc.Close)
	p := &priceList{
		T: t, env: []string{"DATABASE_URL=" + database, "YEKBAR_DATABASE=" + database, "NATS_URL=" + server},
		db: drivers.Named(t, "pgx").Open(t, database, false), js: must.Get(jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))),
		latest: map[string]int{},
	}
	p.exec(string(must.Get(os.ReadFile(movingFolder + "/tables.sql"))))
	p.exec(`
		CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_advisory_xact_lock_shared(hashtext(TG_NAME || NEW.sku));
			RETURN NEW;
		END $$;
		CREATE TRIGGER in_handler BEFORE INSERT ON bookings FOR EACH ROW EXECUTE FUNCTION gate();
		CREATE CONSTRAINT TRIGGER in_commit AFTER INSERT ON bookings INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION gate()`)
	must.Get(p.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "PRICES", Subjects: []string{"prices"}}))
	p.createPushConsumer(1)
	return p
}

func (p *priceList) createPushConsumer(start uint64) {
	must.Get(p.js.CreatePushConsumer(p.Context(), "PRICES", jetstream.ConsumerConfig{
		Durable: "pricing", DeliverSubject: "to.pricing", AckWait: 3 * time.Second,
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: start,
	}))
}

func (p *priceList) exec(statement string) {
	p.Helper()
	_, err := p.db.Exec(statement)
	must.Succeed(p, err)
}

func (p *priceList) count(from string, args ...any) (n int) {
	p.Helper()
	must.Succeed(p, p.db.QueryRow("SELECT count(*) FROM "+from, args...).Scan(&n))
	return n
}

func (p *priceList) yekbar(args ...string) {
	p.Helper()
	cmd := exec.Command(servers.Build(p, "cmd/yekbar"), args...)
	cmd.Env = p.env
	if out, err := cmd.CombinedOutput(); err != nil {
		p.Fatalf("yekbar %s: %v\n%s", args[0], err, out)
	}
}

func (p *priceList) start(program string) {
	cmd := exec.Command(program)
	cmd.Env = p.env
	p.program = program
	p.process = subprocess.Launch(p, cmd)
}

// signal waits until the signal has ended the process, with any exit status.
func (p *priceList) signal(s syscall.Signal) {
	p.process.Signal(s)
	await.True(p, time.Minute, "the process ends", p.process.HasEnded)
}

// waitFor starts the process again if it has asked for that. Any other end fails the test.
func (p *priceList) waitFor(state string, done func() bool) {
	p.Helper()
	await.True(p, 3*time.Minute, state, func() bool {
		if p.process.HasEnded() {
			if !strings.Contains(p.process.Output(), "try again in") {
				p.Fatalf("the process has ended before this: %s", state)
			}
			p.start(p.program)
		}
		return done()
	})
}

func (p *priceList) send(sku string, cents int) {
	event := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), fmt.Sprint(sku, "-", cents))
	event = protowire.AppendString(protowire.AppendTag(event, 2, protowire.BytesType), sku)
	event = protowire.AppendVarint(protowire.AppendTag(event, 3, protowire.VarintType), uint64(cents))
	if _, err := p.js.Publish(context.Background(), "prices", event); err != nil {
		p.Error(err)
	}
}

// raise publishes an article's next n prices.
func (p *priceList) raise(sku string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for range n {
		p.latest[sku]++
		p.send(sku, p.latest[sku])
	}
}

// settle publishes n prices, and waits until the last one is booked.
func (p *priceList) settle(sku string, n int) {
	p.Helper()
	p.raise(sku, n)
	p.waitFor(sku+" is booked", func() bool { return p.count("bookings WHERE sku = $1 AND cents = $2", sku, n) > 0 })
}

// traffic gives each article three prices and no later one, which would hide a wrong order.
func (p *priceList) traffic() (stop func()) {
	ctx, cancel := context.WithCancel(p.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for i := 0; i < 3000 && wait.For(ctx, 100*time.Millisecond); i++ {
			p.raise(fmt.Sprint("article", i), 3)
		}
	})
	return func() {
		cancel()
		producer.Wait()
	}
}

// kill kills the process while a price waits in a trigger, and then publishes a newer one.
// After in_commit the first price is booked, but not acknowledged.
func (p *priceList) kill(trigger, sku string) {
	gate := must.Get(p.db.Begin())
	defer func() { _ = gate.Rollback() }()
	var pid int
	must.Succeed(p, gate.QueryRow("SELECT pg_backend_pid() FROM pg_advisory_xact_lock(hashtext($1))", trigger+sku).Scan(&pid))
	p.raise(sku, 1)
	p.waitFor(sku+" is in flight", func() bool { return p.count("pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))", pid) > 0 })
	p.signal(syscall.SIGKILL)
	p.raise(sku, 1)
}

func (p *priceList) newConsumer() *jetstream.ConsumerInfo {
	return must.Get(p.js.Consumer(p.Context(), "PRICES", "pricing-2")).CachedInfo()
}

// books waits for the last message, and counts wrong prices and surplus bookings. A lost
// event fails the test.
func (p *priceList) books() (wrong, twice int) {
	p.waitFor("all is handled", func() bool {
		c := p.newConsumer()
		return c.NumPending == 0 && c.NumAckPending == 0 && p.count(unfinished) == 0
	})
	events := 0
	for sku, cents := range p.latest {
		events += cents
		wrong += 1 - p.count("prices WHERE sku = $1 AND cents = $2", sku, cents)
	}
	if booked := p.count("(SELECT DISTINCT event FROM bookings) b"); booked != events {
		p.Errorf("%d of %d events are booked", booked, events)
	}
	twice = p.count("bookings") - events
	p.Logf("%d of %d prices are wrong, and %d of %d events are booked twice", wrong, len(p.latest), twice, events)
	return wrong, twice
}

const unfinished = "yekbar.processed_messages WHERE state <> 'applied'"
