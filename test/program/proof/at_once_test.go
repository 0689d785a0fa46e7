package proof_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// The repair that the check "at once" advises makes it pass.
func TestYekbartestPassesForUpdate(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		yekbartest.Run(t, sqlFixture(d, func(ctx context.Context, c call) error {
			if _, err := c.tx.number(ctx, "SELECT units FROM stock FOR UPDATE"); err != nil {
				return err
			}
			return countAndSell(ctx, c)
		}))
	})
}

func TestYekbartestPassesAHandlerThatWritesBack(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql"}, func(t *testing.T, d drivers.Driver) {
		yekbartest.Run(t, sqlFixture(d, writeBack))
	})
}

// These are the exceptions of rule 19. Each handler has a lock that keeps no other message away.
func TestYekbartestFindsALockThatCoversTooLittle(t *testing.T) {
	t.Parallel()
	const save = "UPDATE stock SET units = %d - 1"
	for name, statements := range map[string][2]string{
		"a sum":         {"SELECT COUNT(*) FROM sales", "INSERT INTO sales VALUES ('%d')"},
		"a view":        {"SELECT units FROM shelf", save},
		"a join":        {"SELECT a.units FROM stock a JOIN stock b USING (units)", save},
		"a missing row": {"SELECT 1 FROM sales WHERE id = 'first' UNION SELECT 0 ORDER BY 1 DESC", "INSERT INTO sales SELECT 'first' WHERE %d = 0"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := func(ctx context.Context, c call) error {
				_, lockErr := c.tx.number(ctx, "SELECT 1 FROM pg_advisory_xact_lock(hashtext('"+c.ID+"'))")
				n, err := c.tx.number(ctx, statements[0])
				return errors.Join(lockErr, err, c.tx.exec(ctx, fmt.Sprintf(statements[1], n)))
			}

			d := drivers.Named(t, "pgx")
			f := fixture(d, h, inSQLTx, func(t testing.TB, _ string, db *sql.DB) (yekbar.Store[*sql.Tx], session) {
				must.Get(db.ExecContext(t.Context(), "CREATE VIEW shelf AS SELECT * FROM stock"))
				return sqlstore.New(db, d.Dialect, sqlstore.Config{}), session{}
			})
			f.Skip = otherThanAtOnce
			err := yekbartest.Try(t, f)
			if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || f.Check != yekbartest.AtOnce {
				t.Errorf("want the check %q to fail, got:\n%v", yekbartest.AtOnce, err)
			}
		})
	}
}

// On a busy machine, one transaction begins or reads much later than the other.
func TestYekbartestWaitsForASlowTransaction(t *testing.T) {
	t.Parallel()
	for name, delay := range map[string]struct{ begin, read time.Duration }{
		"begins late": {begin: 2500 * time.Millisecond},
		"reads late":  {read: 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := sqlFixture(drivers.Named(t, "pgx"), func(ctx context.Context, c call) error {
				<-time.After(delay.read * time.Duration(c.Payload[0]-'0')) // o-2 takes twice as long
				return countAndSell(ctx, c)
			})
			f.Skip = otherThanAtOnce
			plain := f.New
			f.New = func(t testing.TB) yekbartest.Instance[*sql.Tx] {
				in := plain(t)
				in.Store = lateStore{in.Store, delay.begin}
				return in
			}
			err := yekbartest.Try(t, f)
			if f, ok := errors.AsType[*yekbartest.Failure](err); !ok || f.Check != yekbartest.AtOnce {
				t.Errorf("want the check %q to fail, got:\n%v", yekbartest.AtOnce, err)
			}
		})
	}
}

func TestYekbartestSaysThatThePoolIsTooSmall(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "pgx")
	f := fixture(d, countAndSell, inSQLTx, func(_ testing.TB, _ string, db *sql.DB) (yekbar.Store[*sql.Tx], session) {
		db.SetMaxOpenConns(1)
		return sqlstore.New(db, d.Dialect, sqlstore.Config{}), session{}
	})
	f.Skip = otherThanAtOnce
	log := &logRecorder{TB: t}
	if err := yekbartest.Try(log, f); err != nil || !strings.Contains(log.text, "at once: NOT TESTED: only 1 of 2 transactions began") {
		t.Errorf("got %v, and the log:\n%s", err, log.text)
	}
}

var otherThanAtOnce = []yekbartest.Check{
	yekbartest.CommitFails, yekbartest.StatementFails, yekbartest.DeliveredAgain, yekbartest.AnotherOrder, yekbartest.InOneBatch,
}

type logRecorder struct {
	testing.TB
	text string
}

func (l *logRecorder) Logf(format string, args ...any) { l.text += fmt.Sprintf(format+"\n", args...) }

// A lateStore begins the transactions of o-2 after a delay.
type lateStore struct {
	yekbar.Store[*sql.Tx]
	delay time.Duration
}

func (s lateStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *sql.Tx, []int) error) ([]yekbar.Claimed, error) {
	if claims[0].MessageID == "o-2" {
		<-time.After(s.delay)
	}
	return s.Store.Attempt(ctx, claims, fn)
}
