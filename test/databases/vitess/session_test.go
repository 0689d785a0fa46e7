package vitess_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

const settings = "SELECT CONCAT_WS(' ', @@transaction_mode, @@transaction_isolation, @@innodb_lock_wait_timeout)"

func TestTheStoreAndItsUserShareAConnection(t *testing.T) {
	c := start(t, nil)
	eachTarget(t, func(t *testing.T, target string) {
		for _, guarded := range []bool{false, true} {
			s := c.siteOver(t, open(t, c.Target(target), guarded), sqlstore.Config{Isolation: sql.LevelRepeatableRead, AllowUnguarded: "a test"})
			s.db.SetMaxOpenConns(1)
			wantUsers := func(after string) {
				t.Helper()
				if got, want := column(t, s.db, settings)[0], "MULTI REPEATABLE-READ 7"; got != want {
					t.Errorf("after %s, the user has the settings %s, want %s (guarded: %v)", after, got, want, guarded)
				}
			}
			var inHandler string
			consumer := s.consumer(func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
				return tx.QueryRowContext(ctx, settings).Scan(&inHandler)
			})
			for range 2 {
				must.Get(s.db.Exec("SET transaction_mode = 'multi', innodb_lock_wait_timeout = 7"))
				must.Get(whole.Backend(s).AddFailure(t.Context(), "books", "m", "at READ COMMITTED"))
				must.Get(consumer.Process(t.Context(), message(high)))
				if want := "SINGLE REPEATABLE-READ 7"; inHandler != want {
					t.Errorf("the handler has the settings %s, want %s (guarded: %v)", inHandler, want, guarded)
				}
				must.Get(whole.Backend(s).AddFailure(t.Context(), "books", "m", "at READ COMMITTED"))
				wantUsers("the store's transactions")
			}
			if guarded {
				tx := must.Get(s.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted}))
				must.Get(consumer.ClaimTx(t.Context(), tx, message(high)))
				must.Succeed(t, tx.Commit())
				wantUsers("ClaimTx")
			}
		}
	})
	t.Run("the user's USE moves no claim", func(t *testing.T) {
		c.site(t, "shop:-80")
		s, m := c.site(t, "shop:80-"), message(high)
		s.db.SetMaxOpenConns(1)
		consumer := s.consumer(book("ledger"))
		must.Get(consumer.Process(t.Context(), m))
		for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable} { // the second saves the settings
			tx := must.Get(s.db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level}))
			must.Get(tx.Exec("USE `shop:-80`"))
			must.Succeed(t, tx.Commit())
			_, err := consumer.Process(t.Context(), m)
			wantError(t, err, yekbar.ErrUnavailable, "send USE only over another pool")
			if r := must.Get(consumer.Process(t.Context(), m)); r.Outcome != yekbar.Duplicate {
				t.Errorf("over the next connection the copy is %v", r.Outcome)
			}
		}
	})
}

// Settings can tie a session to a connection to MySQL. That must not count as one of the few
// transactions that a shard allows.
func TestIdleConnectionsBlockNoTransaction(t *testing.T) {
	c := start(t, map[string]string{"queryserver-config-transaction-cap": "4"})
	eachTarget(t, func(t *testing.T, target string) {
		for idle := range 10 {
			if _, err := c.site(t, target).consumer(book("ledger")).Process(t.Context(), message(high)); err != nil {
				t.Fatalf("beside %d idle connections: %v", idle, err)
			}
		}
	})
}

// A read that joined an earlier one could miss a commit in between.
func TestEachReadReachesTheShard(t *testing.T) {
	c := start(t, nil)
	eachTarget(t, func(t *testing.T, target string) {
		s, mysql := c.site(t, target), c.behind(t, target)
		lock := must.Get(mysql.Conn(t.Context()))
		must.Get(lock.ExecContext(t.Context(), "LOCK TABLES yekbar_consumers WRITE"))
		var reads sync.WaitGroup
		for range 2 {
			reads.Go(func() { _, _ = s.Consumers(t.Context()) }) // only its arrival matters
		}
		await.True(t, patience, "both reads wait", func() bool {
			return number(t, mysql, "SELECT COUNT(*) FROM performance_schema.metadata_locks WHERE object_name = 'yekbar_consumers' AND lock_status = 'PENDING'") == 2
		})
		must.Get(lock.ExecContext(t.Context(), "UNLOCK TABLES"))
		reads.Wait()
		must.Succeed(t, lock.Close())
	})
}

func TestIgnoredSettingsAreReported(t *testing.T) {
	c := start(t, map[string]string{"enable-system-settings": "false"})
	if risks := must.Get(whole.Backend(c.site(t, "main")).Risks(t.Context())); len(risks) != 1 || !strings.Contains(risks[0].Mend, "--enable-system-settings") {
		t.Errorf("the risks are %v", risks)
	}
}

func TestMigrate(t *testing.T) {
	c := start(t, map[string]string{"ddl-strategy": "vitess"}) // it only queues changes of tables
	eachTarget(t, func(t *testing.T, target string) {
		var all sync.WaitGroup
		for _, spelling := range []string{target, target, strings.Replace(target, ":", "/", 1) + "@primary"} {
			s := sqlstore.New(c.open(t, spelling), sqlstore.MariaDB, sqlstore.Config{})
			all.Go(func() {
				if err := s.Migrate(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		mysql := c.behind(t, target)
		if locks := column(t, mysql, "SELECT object_name FROM performance_schema.metadata_locks WHERE object_type = 'USER LEVEL LOCK'"); locks != nil {
			t.Errorf("the locks %q are left", locks)
		}
		columns := make([]string, 1000)
		for i := range columns {
			columns[i] = fmt.Sprintf("c%d TINYINT", i)
		}
		for i := range 11 { // Vitess returns at most 10,000 rows
			must.Get(mysql.Exec(fmt.Sprintf("CREATE TABLE wide%d (%s)", i, strings.Join(columns, ", "))))
		}
		s := c.site(t, target)
		must.Succeed(t, s.Check(t.Context()))
		wantError(t, s.InstallOutboxSQL(t.Context()), yekbar.ErrEnvironment, "directly on the MySQL primary")
		if risks := must.Get(whole.Backend(s).Risks(t.Context())); risks != nil {
			t.Errorf("the risks are %v", risks)
		}
	})
	t.Run("a sharded keyspace needs a target", func(t *testing.T) {
		err := sqlstore.New(c.open(t, "shop"), sqlstore.MariaDB, sqlstore.Config{}).Migrate(t.Context())
		wantError(t, err, yekbar.ErrEnvironment, "as in shop:-80")
		if tables := column(t, c.behind(t, "shop:-80"), "SHOW TABLES LIKE 'yekbar%'"); tables != nil {
			t.Errorf("it has made %v", tables)
		}
	})
}
