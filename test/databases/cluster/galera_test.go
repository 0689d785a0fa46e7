package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A galera is a cluster of three nodes, with the default wsrep_sync_wait of 0.
type galera struct {
	nodes    []*servers.Server
	balancer string
}

func startGalera(t testing.TB, o servers.Options) galera {
	nodes := servers.StartGalera(t, o)
	// Like a plain TCP load balancer, the proxy doesn't ask whether a node is ready.
	var balancer proxy.TCP
	for _, node := range nodes {
		balancer.Servers = append(balancer.Servers, hostOf(node.URL()))
	}
	return galera{nodes, proxy.StartTCP(t, balancer).Address()}
}

// newDatabase returns the URL of a new database behind the balancer.
func (g galera) newDatabase(t testing.TB) string { return g.balanced(t, g.nodes[0].NewDatabase(t)) }

// balanced waits until all nodes have a database, and returns its URL behind the balancer.
func (g galera) balanced(t testing.TB, url string) string {
	for i := range g.nodes {
		db := drivers.Named(t, "mysql").Open(t, drivers.MariaDSN(t, g.on(i, url)), false)
		await.Success(t, db.Ping)
		db.Close()
	}
	return withHost(url, g.balancer)
}

func (g galera) on(node int, url string) string { return withHost(url, hostOf(g.nodes[node].URL())) }

// newShops returns a shop on each node, all with the same new database. They migrate at
// the same time, as the processes of a service do.
func (g galera) newShops(t testing.TB) (shops []*shop, url string) {
	url = g.newDatabase(t)
	for i := range g.nodes {
		shops = append(shops, openShop(t, "mysql", g.on(i, url), yekbar.Config{}))
	}
	together(t, shops, func(s *shop) error { return s.store.Migrate(t.Context()) })
	shops[0].createTables(t)
	return shops, url
}

func together(t testing.TB, shops []*shop, do func(*shop) error) {
	t.Helper()
	var all sync.WaitGroup
	errs := make([]error, len(shops))
	for i, s := range shops {
		all.Go(func() { errs[i] = do(s) })
	}
	all.Wait()
	check(t, errors.Join(errs...))
}

// again repeats a call that has lost a conflict. Any other error is returned.
func again(do func() error) (err error) {
	for range 10_000 {
		if err = do(); !errors.Is(err, yekbar.ErrTransient) && !errors.Is(err, yekbar.ErrInFlight) {
			break
		}
	}
	return err
}

// The subtests share a cluster, and run one after the other because some disturb it.
func TestGalera(t *testing.T) {
	t.Parallel()
	g := startGalera(t, servers.Options{})
	t.Run("a claim on two nodes is committed on one", g.testConflict)
	t.Run("all nodes get all messages, which change one row", g.testRace)
	t.Run("an interrupted migration goes on", g.testInterruptedMigration)
	t.Run("a silent rollback is noticed", g.testSilentRollback)
	t.Run("all nodes race for each message", g.testRaces)
	t.Run("a node lags behind", g.testLag)
	t.Run("ordered messages wait across nodes", g.testOrderedAdd)
	t.Run("ordered messages from SQL count across nodes", g.testOrderedSQL)
	t.Run("relays on all nodes keep the order", g.testRelays)
	t.Run("a request on two nodes has one answer", g.testRequests)
	t.Run("all nodes share a queue table", g.testQueue)
	t.Run("wrong settings are named", g.testSettings)
	t.Run("store suite", g.testSuite)
	t.Run("workers are killed", g.testKills)
	t.Run("a node leaves and comes back", g.testNodeLeaves)
}

// No lock reaches another node, so both handlers run. The later COMMIT must fail, whatever
// its handler does after the other one has won.
func (g galera) testConflict(t *testing.T) {
	shops, _ := g.newShops(t)
	endings := map[string]func(context.Context, *sql.Tx){
		"nothing": func(context.Context, *sql.Tx) {},
		"hides errors": func(_ context.Context, tx *sql.Tx) {
			for range 2 { // the server has rolled back; the second would be committed alone
				_, _ = tx.Exec("INSERT INTO sales (id) VALUES (?)", "late")
			}
		},
		"returns to a savepoint": func(_ context.Context, tx *sql.Tx) {
			_, _ = tx.Exec("ROLLBACK TO SAVEPOINT early")
			_, _ = tx.Exec(insertSale("late"))
		},
	}
	for id, ending := range endings {
		m := &yekbar.Message{ID: id}
		_, err := shops[0].store.Attempt(t.Context(), []yekbar.Claim{must.Get(shops[0].Identify(m))}, func(ctx context.Context, tx *sql.Tx, _ []int) error {
			must.Get(tx.Exec(insertSale(id)))
			must.Get(tx.Exec("SAVEPOINT early"))
			if r, err := shops[1].Process(t.Context(), m); r.Outcome != yekbar.Applied {
				t.Errorf("%s: on the other node: %v, %v", id, r.Outcome, err)
			}
			shops[0].await(t, "SELECT COUNT(*) > 0 FROM sales WHERE id = '"+id+"'")
			ending(ctx, tx)
			return nil
		})
		if !errors.Is(err, yekbar.ErrTransient) {
			t.Errorf("%s: the loser got %v, want a transient error", id, err)
		}
	}
	shops[0].wantSales(t, len(endings))
}

// When nodes migrate together, a statement is sometimes interrupted. That is rare, so a trigger
// raises the same error here, once in a session.
func (g galera) testInterruptedMigration(t *testing.T) {
	s := openShop(t, "mysql", g.on(0, g.newDatabase(t)), yekbar.Config{})
	s.db.SetMaxOpenConns(1)
	check(t, whole.SQLOf(s.store).MigrateTo(t.Context(), 4))
	s.exec(t, `CREATE TRIGGER interrupt_once BEFORE UPDATE ON yekbar_schema_version FOR EACH ROW
		IF @interrupted IS NULL THEN
			SET @interrupted = 1;
			SIGNAL SQLSTATE '70100' SET MYSQL_ERRNO = 1317;
		END IF`)

	check(t, s.store.Migrate(t.Context()))
	if have, want, err := whole.SQLOf(s.store).SchemaVersion(t.Context()); err != nil || have != want {
		t.Errorf("the tables have version %d, want %d; error: %v", have, want, err)
	}
}

func (g galera) testRace(t *testing.T) {
	const orders = 300
	shops, _ := g.newShops(t)
	var applied atomic.Int64
	together(t, shops, func(s *shop) (err error) {
		for i := 0; i < orders && err == nil; i++ {
			err = again(func() error {
				r, err := s.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(i), Payload: []byte("hot")})
				if r.Outcome == yekbar.Applied {
					applied.Add(1)
				}
				return err
			})
		}
		return err
	})
	if applied.Load() != orders {
		t.Errorf("%d orders were reported as applied %d times", orders, applied.Load())
	}
	for _, s := range shops {
		s.wantSales(t, orders)
		s.await(t, fmt.Sprint("SELECT n = ", orders, " FROM total"))
	}
}

// A worker's connection moves to a node that lacks its last COMMIT. If the store said that
// the claim is missing, the worker would take the database for a restored one, and end.
func (g galera) testLag(t *testing.T) {
	shops, url := g.newShops(t)
	shops[1].await(t, "SELECT n = 0 FROM total")
	plain := drivers.Named(t, "mysql").Open(t, drivers.MariaDSN(t, g.on(1, url)), false)
	plain.SetMaxOpenConns(1)
	must.Get(plain.Exec("FLUSH TABLES WITH READ LOCK")) // the node applies nothing more
	m := &yekbar.Message{ID: "order"}
	_, err := shops[0].Process(t.Context(), m)
	check(t, err)
	if err := plain.QueryRow("SELECT 1 FROM yekbar_processed_messages").Scan(new(int)); !errors.Is(err, sql.ErrNoRows) {
		t.Fatalf("a session without wsrep_sync_wait got %v, so the node doesn't lag", err)
	}
	moved := openShop(t, "mysql", g.on(1, url), yekbar.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := moved.store.Claim(ctx, "inventory", m.ID); err == nil || errors.Is(err, yekbar.ErrNoClaim) {
		t.Errorf("the store got %v from the node, and should have waited for it", err)
	}
	must.Get(plain.Exec("UNLOCK TABLES"))
	own, waits := must.Get(openShop(t, "mysql", url, yekbar.Config{}).db.BeginTx(t.Context(), nil)), false
	if err := errors.Join(own.QueryRow("SELECT @@wsrep_sync_wait").Scan(&waits), own.Rollback()); !waits {
		t.Errorf("a user's own transaction doesn't wait for its node; error: %v", err)
	}
	if r, err := moved.Process(t.Context(), m); r.Outcome != yekbar.Duplicate {
		t.Errorf("the copy is %v, %v", r.Outcome, err)
	}
}

// A transaction with a lower position must not commit after one of the same key with a
// higher position. With Add, which promises no order, it does.
func (g galera) testOrderedAdd(t *testing.T) {
	shops, _ := g.newShops(t)
	type box = *outbox.Outbox[*sql.Tx]

	// runsWhenOvertaken lets another node commit during the first run of a transaction.
	runsWhenOvertaken := func(add func(box, context.Context, *sql.Tx, ...*yekbar.Message) error) (runs int) {
		addOn := func(s *shop, then func()) {
			check(t, s.store.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
				err := add(must.Get(outbox.New(s.store, outbox.Config{})), ctx, tx, &yekbar.Message{Topic: "orders", OrderingKey: "ann"})
				then()
				return err
			}))
		}
		addOn(shops[0], func() {
			runs++
			if runs == 1 {
				addOn(shops[1], func() {})
			}
		})
		return runs
	}
	if plain, ordered := runsWhenOvertaken(box.Add), runsWhenOvertaken(box.AddOrdered); plain != 1 || ordered < 2 {
		t.Errorf("the transaction that was overtaken ran %d times with Add, and %d with AddOrdered; want a rerun only of the second", plain, ordered)
	}
}

func (g galera) testSettings(t *testing.T) {
	shops, url := g.newShops(t)
	url = g.on(0, url)
	wantOutput(t, "ok +cluster +Galera with 3 nodes", "doctor", "--database", url)
	shops[0].exec(t, "CREATE TABLE keyless (n INT)")
	wantOutput(t, "(?is)warning +cluster .*keyless", "doctor", "--database", url)

	wantRefusal := func(setting string, guarded bool, options string) {
		db := drivers.Named(t, "mysql").Open(t, drivers.MariaDSN(t, url)+options, guarded)
		err := sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{AllowUnguarded: "a test"}).Check(t.Context())
		if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), setting) {
			t.Errorf("Check returned %v, want an error about %s", err, setting)
		}
	}
	wantRefusal("sqlstore.Open", false, "&wsrep_sync_wait=1")
	wantRefusal("wsrep_on", true, "&wsrep_on=OFF")
	shops[0].exec(t, "SET GLOBAL wsrep_provider_options = 'pc.ignore_sb=true'")
	defer shops[0].exec(t, "SET GLOBAL wsrep_provider_options = 'pc.ignore_sb=false'")
	wantRefusal("pc.ignore_sb", true, "")
	wantOutput(t, "(?is)problem.*pc.ignore_sb", "doctor", "--database", url)
}

// The demo kills workers and relays with SIGKILL around their COMMITs. Their connections
// go to all nodes.
func (g galera) testKills(t *testing.T) {
	for name, flags := range map[string][]string{"consumer": nil, "outbox": {"--two-services"}, "effects": {"--effects"}} {
		t.Run(name, func(t *testing.T) {
			if flags != nil {
				servers.Long(t)
			}
			wantOutput(t, "(?m)^ *EXACT: 300", append([]string{"demo", "--orders", "300", "--database", g.newDatabase(t) + "?wsrep_sync_wait=1"}, flags...)...)
		})
	}
}

func (g galera) testNodeLeaves(t *testing.T) {
	servers.Long(t)
	shops, url := g.newShops(t)
	orders := startLoad(t)
	for range 3 {
		s := openShop(t, "mysql", url, yekbar.Config{})
		s.db.SetConnMaxLifetime(time.Second) // connections move from node to node
		orders.work(t, s)
	}
	isolate := func(on int) func() error {
		return func() error {
			_, err := shops[1].db.Exec(fmt.Sprintf("SET GLOBAL wsrep_provider_options = 'gmcast.isolate=%d'", on))
			return err
		}
	}
	for i, step := range []func() error{isolate(1), isolate(0), g.nodes[2].Kill, g.nodes[2].Restart, g.nodes[1].Stop, g.nodes[1].Restart} {
		shops[0].awaitMore(t, 200)
		check(t, step())
		shops[0].await(t, fmt.Sprintf("SELECT VARIABLE_VALUE = %d FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'wsrep_cluster_size'", 2+i%2))
		if i == 0 {
			wantOutput(t, "(?i)problem +cluster +this Galera node is cut off", "doctor", "--database", g.on(1, url))
			orders.work(t, shops[1]) // it waits until its node is back
		}
	}
	shops[0].awaitMore(t, 200)
	n := orders.finish()
	for _, s := range shops {
		s.wantSales(t, n)
	}
}
