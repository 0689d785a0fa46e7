package pgxstore_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestPgxStoreMigrate(t *testing.T) {
	t.Parallel()
	for _, database := range []func(testing.TB) string{servers.PostgreSQL, servers.PgBouncer} {
		pool := pgxFixture{mode: pgx.QueryExecModeExec}.pool(t, database(t), 10)
		store := pgxstore.New(pool, pgxstore.Config{Schema: "Msg-1"})
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				if err := store.Migrate(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if have, want, err := whole.SQLOf(store).SchemaVersion(t.Context()); have != schema.Version || want != schema.Version || err != nil {
			t.Errorf("version %d of %d, %v", have, want, err)
		}
		if err := store.Check(t.Context()); err != nil {
			t.Error(err)
		}
		for range 2 {
			if err := whole.SQLOf(store).MigrateTo(t.Context(), 0); err != nil {
				t.Error(err)
			}
		}
		if have, _, err := whole.SQLOf(store).SchemaVersion(t.Context()); have != 0 || err != nil {
			t.Errorf("version %d, %v after MigrateTo(0)", have, err)
		}
		var left int
		if err := pool.QueryRow(t.Context(), `SELECT count(*) FROM pg_namespace WHERE nspname = 'Msg-1'`).Scan(&left); err != nil || left != 0 {
			t.Errorf("MigrateTo(0) doesn't drop the schema: %d, %v", left, err)
		}
		wantIs(t, store.Check(t.Context()), yekbar.ErrSchema)
	}
}

func TestPgxStoreMigrateNeverGoesBack(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec("UPDATE yekbar.schema_version SET version = 100")
	if err := s.store.Migrate(t.Context()); err != nil {
		t.Errorf("newer and compatible: %v", err)
	}
	s.exec("UPDATE yekbar.schema_version SET min_compatible = 100")
	wantIs(t, s.store.Migrate(t.Context()), yekbar.ErrSchema)
	wantIs(t, whole.SQLOf(s.store).MigrateTo(t.Context(), 1), yekbar.ErrSchema)
	if s.number("SELECT version FROM yekbar.schema_version") != 100 {
		t.Error("the version was lowered")
	}
}

// If the connection is lost at the end of a migration, Migrate continues by
// itself. That also works with a pool of one connection.
func TestPgxStoreMigrateGoesOn(t *testing.T) {
	t.Parallel()
	for name, do := range map[string]proxy.Action{"before COMMIT": proxy.CutBefore, "after COMMIT": proxy.CutAfterReply} {
		p := proxy.Start(t, servers.PostgreSQL(t))
		store := pgxstore.New(pgxFixture{mode: pgx.QueryExecModeCacheStatement}.pool(t, p.URL(), 1), pgxstore.Config{})
		fault := p.Arm(proxy.Fault{On: proxy.Match(proxy.Commit), Do: do})
		if err := store.Migrate(t.Context()); err != nil {
			t.Errorf("cut %s: %v", name, err)
		}
		if err := fault.Wait(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := store.Check(t.Context()); err != nil {
			t.Errorf("cut %s: %v", name, err)
		}
	}
}

// During a deploy, a process of the release may migrate the same tables.
func TestMigrateWaitsForTheRelease(t *testing.T) {
	t.Parallel()
	const releasedLock = "SELECT pg_advisory_xact_lock(hashtextextended('yekbar migrate ' || 'yekbar', 0))"

	url := servers.PostgreSQL(t)
	pool := pgxFixture{mode: pgx.QueryExecModeExec}.pool(t, url, 4)
	released, err := pool.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer released.Rollback(t.Context()) //nolint:errcheck // it fails after COMMIT
	ss, err := schema.Statements(schema.PostgreSQL, schema.Names{}, 0, schema.Version)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range append([]string{releasedLock}, ss...) {
		if _, err := released.Exec(t.Context(), text, pgx.QueryExecModeSimpleProtocol); err != nil {
			t.Fatal(err)
		}
	}
	migrated := make(chan error, 1)
	go func() { migrated <- pgxstore.New(pool, pgxstore.Config{}).Migrate(t.Context()) }()
	d := drivers.Named(t, "pgx")
	if err := drivers.Blocked(sqlstore.PostgreSQL, d.Open(t, url, false))(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := released.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-migrated; err != nil {
		t.Error(err)
	}
}

// An operatorStore has the methods without a handler that both stores for
// PostgreSQL have.
type operatorStore struct {
	storage.Migrator
	storage.Backend
}

// A service uses pgxstore, and the program yekbar uses sqlstore. Both can work
// on the same tables at the same time.
func TestBothStoresAtOnce(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	stores := []any{s.store, sqlStoreOver(t, s.observer)}
	each := func(do func(operatorStore) error) {
		t.Helper()
		var all sync.WaitGroup
		for _, store := range stores {
			all.Go(func() {
				if err := do(operatorStore{whole.SQLOf(store), whole.Backend(store)}); err != nil {
					t.Errorf("%T: %v", store, err)
				}
			})
		}
		all.Wait()
	}
	for range 3 {
		each(func(store operatorStore) error { return store.MigrateTo(t.Context(), 0) })
		each(func(store operatorStore) error { return store.Migrate(t.Context()) })
	}

	const claims, dead = 3000, 30
	s.addPrunable(claims)
	by := yekbar.Actor{Name: "night", Reason: "test"}
	for i := range dead {
		h := heldTea()
		h.MessageID, h.State = fmt.Sprintf("dead-%d", i), yekbar.StateDead
		if held, err := whole.Backend(s.store).Hold(t.Context(), h, storage.AnyVersion); !held || err != nil {
			t.Fatal(held, err)
		}
	}
	var pruned, replayed atomic.Int64
	each(func(store operatorStore) error {
		for i := range dead {
			if err := store.Replay(t.Context(), heldTea().Consumer, fmt.Sprintf("dead-%d", i), storage.AnyVersion, nil, by); err == nil {
				replayed.Add(1)
			} else if !errors.Is(err, yekbar.ErrNotHeld) {
				return err
			}
			n, _, err := store.Prune(t.Context(), "shop", 100)
			if err != nil {
				return err
			}
			pruned.Add(int64(n))
			if err := errors.Join(store.MigrateTo(t.Context(), schema.Version), store.Check(t.Context())); err != nil {
				return err
			}
		}
		return nil
	})
	if n := s.number("SELECT count(*) FROM yekbar.audit_log WHERE action = 'replay'"); replayed.Load() != dead || n != dead {
		t.Errorf("%d replays succeeded and %d are in the audit log, want %d", replayed.Load(), n, dead)
	}
	left := s.number("SELECT count(*) FROM yekbar.processed_messages WHERE state = 'applied'")
	if pruned.Load() == 0 || int(pruned.Load()) != claims-left {
		t.Errorf("%d claims were pruned; %d of %d are left", pruned.Load(), left, claims)
	}
}
