package endtoend

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// A stoppedShop configures a service that gets SIGSTOP.
type stoppedShop struct {
	Target, Server, Database string
	MariaDB                  bool
	Busy                     bool // it stops inside a handler and inside a call
}

// Two minutes are longer than all leases, sessions and heartbeats.
func TestAProcessStandsStillForTwoMinutes(t *testing.T) {
	servers.Long(t)
	shops := map[stoppedShop]*subprocess.Process{}
	for _, c := range stoppedShops(t) {
		p := subprocess.Start(t, "stopped shop", c)
		p.Send("first")
		awaitLines(t, p, "charged first")
		if c.Busy {
			p.Send("slow call")
			awaitLines(t, p, "in the call")
			p.Send("slow handler")
			awaitLines(t, p, "in the handler")
		}
		p.Signal(syscall.SIGSTOP)
		shops[c] = p
	}
	wait.For(t.Context(), 2*time.Minute)

	before := map[stoppedShop]int{}
	for c, p := range shops {
		before[c] = len(p.Lines())
		p.Signal(syscall.SIGCONT)
		p.Send("last")
	}
	wait.For(t.Context(), 40*time.Second) // false alarms may come late

	for c, p := range shops {
		t.Run(fmt.Sprintf("%s,mariadb=%v,busy=%v", c.Target, c.MariaDB, c.Busy), func(t *testing.T) {
			awaitCharges(t, p, c)
			log := slices.DeleteFunc(p.Lines()[before[c]:], func(line string) bool { return !strings.Contains(line, "level=") })
			if len(log) != 1 || !strings.Contains(log[0], "the process stood still") {
				t.Errorf("want one line about the standstill, got:\n%s", strings.Join(log, "\n"))
			}
			succeed(t, p.Terminate())
		})
	}
}

func stoppedShops(t *testing.T) (all []stoppedShop) {
	for name, server := range map[string]func(testing.TB) string{
		"nats": servers.NATS, "kafka": servers.Kafka, "rabbit-quorum": servers.RabbitMQ, "redis": servers.Redis,
		"mqtt": servers.Mosquitto, "sqs-standard": servers.ElasticMQ,
		"sql": func(testing.TB) string { return "" }, // in the shop's database
	} {
		for _, busy := range []bool{false, true} {
			if chosen(name) {
				all = append(all, stoppedShop{Target: name, Server: server(t), Database: servers.PostgreSQL(t), Busy: busy})
			}
		}
	}

	mariadb, err := servers.MariaDBConfig(servers.MariaDB(t))
	succeed(t, err)
	return append(all, stoppedShop{Target: "nats", Server: servers.NATS(t), Database: mariadb.FormatDSN(), MariaDB: true, Busy: true})
}

// awaitCharges waits for the orders that were open after the standstill. If one is missing, the
// test's log gets the shop's rows and goroutines.
func awaitCharges(t *testing.T, p *subprocess.Process, c stoppedShop) {
	t.Helper()
	defer func() {
		if t.Failed() {
			logRows(t, c)
			t.Logf("the shop's goroutines: %v", p.Stop(syscall.SIGQUIT))
		}
	}()

	awaitLines(t, p, "charged last")
	if c.Busy {
		awaitLines(t, p, "charged slow call", "charged slow handler")
	}
}

// logRows logs the shop's outbox, claims and held messages.
func logRows(t *testing.T, c stoppedShop) {
	t.Helper()
	driver, dialect := "pgx", schema.PostgreSQL
	if c.MariaDB {
		driver, dialect = "mysql", schema.MariaDB
	}
	db, err := sql.Open(driver, c.Database)
	succeed(t, err)
	defer db.Close()

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, table := range []string{schema.OutboxMessages, schema.ProcessedMessages, schema.HeldMessages} {
		rows, err := snapshot.Read(ctx, db, []string{"SELECT * FROM " + schema.Names{}.Table(dialect, table)})
		if err != nil {
			t.Logf("%s can't be read: %v", table, err)
			continue
		}
		t.Logf("%s has %d rows:\n%s", table, len(rows), strings.Join(rows, "\n"))
	}
}

// awaitLines waits until the process has printed the lines, in any order.
func awaitLines(t *testing.T, p *subprocess.Process, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !slices.Contains(p.Lines(), line) {
			_, err := p.WaitLine(2*time.Minute, line)
			succeed(t, err)
		}
	}
}

func runStoppedShop(ctx context.Context, c stoppedShop, orders <-chan string) error {
	slog.SetDefault(slog.New(slog.NewTextHandler(os.Stdout, nil)))
	if c.MariaDB {
		db, err := sqlstore.Open("mysql", c.Database)
		if err != nil {
			return err
		}
		return serveOrders(ctx, sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{}), c, orders)
	}
	pool, err := pgxstore.Open(ctx, c.Database)
	if err != nil {
		return err
	}
	return serveOrders(ctx, pgxstore.New(pool, pgxstore.Config{}), c, orders)
}

type shopStore[Tx any] interface {
	yekbar.Store[Tx]
	Migrate(context.Context) error
}

// serveOrders sends each order through the outbox, a consumer and an effect. One failure makes
// it dead. The slow ones use up their time once.
func serveOrders[Tx any](ctx context.Context, store shopStore[Tx], c stoppedShop, orders <-chan string) error {
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	i := slices.IndexFunc(targets(), func(b target) bool { return b.name == c.Target })
	sub, err := targets()[i].open(ctx, cmp.Or(c.Server, c.Database), servers.UniqueName("still"))
	if err != nil {
		return err
	}

	var slowed sync.Map
	slowOnce := func(ctx context.Context, order, place string) {
		if order != "slow "+place {
			return
		}
		if _, again := slowed.LoadOrStore(place, true); !again {
			subprocess.Say("in the %s", place)
			<-ctx.Done()
		}
	}

	s, strict := service.New(store, service.Config{}), worker.Config{MaxAttempts: 1}
	box := s.Outbox(sub.publisher, outbox.Config{}, outbox.RelayConfig{})
	charges := s.Effect("charge", effect.DoJSON(func(ctx context.Context, _ *effect.Call, order string) (bool, error) {
		slowOnce(ctx, order, "call")
		return true, ctx.Err()
	}), effect.ThenJSON(func(_ context.Context, _ Tx, _ *effect.Call, order string, _ bool) error {
		subprocess.Say("charged %s", order)
		return nil
	}), effect.Config{Repeat: effect.Forever}, strict)
	s.Consume("inventory", sub.source, yekbar.JSON(func(ctx context.Context, tx Tx, _ *yekbar.Message, order string) error {
		slowOnce(ctx, order, "handler")
		return charges.PlanJSON(ctx, tx, "", order)
	}), yekbar.Config{Scope: yekbar.ScopeGlobal, Retention: yekbar.KeepForever}, strict)

	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	for probes := time.Tick(100 * time.Millisecond); ; {
		select {
		case err := <-ended:
			return errors.Join(err, sub.publisher.Close(context.WithoutCancel(ctx)))
		case <-probes:
			if err := s.Health(); err != nil {
				slog.Error("unhealthy", "error", err)
			}
		case order := <-orders:
			err := store.InTx(ctx, func(ctx context.Context, tx Tx) error { return box.AddJSON(ctx, tx, sub.topic, "", order) })
			if err != nil {
				return err
			}
		}
	}
}
