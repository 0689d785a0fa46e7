package vitess_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

const patience = time.Minute

// vtgate stays up, so the driver sees only errors of statements.
func TestTheOutageOfAShardCostsNoAttempt(t *testing.T) {
	c := start(t, nil)
	eachTarget(t, func(t *testing.T, target string) {
		s, m := c.site(t, target), message(high)
		healthy := s.consumer(book("ledger"))
		must.Succeed(t, healthy.Check(t.Context()))
		_, err := s.consumer(func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			return errors.Join(c.MySQL.Kill(), book("ledger")(ctx, tx, m))
		}).Process(t.Context(), m)
		wantError(t, err, yekbar.ErrUnavailable, "")
		deliver := func() error {
			_, err := healthy.Process(t.Context(), m)
			if err != nil {
				wantError(t, err, yekbar.ErrUnavailable, "")
			}
			return err
		}
		await.True(t, patience, "vtgate knows that the shard is down", func() bool {
			text := fmt.Sprint(deliver())
			return strings.Contains(text, "no healthy tablet") || strings.Contains(text, "not serving")
		})
		must.Succeed(t, c.MySQL.Restart())
		await.Success(t, deliver)
		await.Success(t, func() error {
			return s.routed.QueryRow("SELECT COUNT(*) FROM main.ledger UNION ALL SELECT COUNT(*) FROM shop.ledger").Scan(new(int))
		})
		if n := s.rows(t, m); n != 1 {
			t.Errorf("the message has %d rows", n)
		}
	})
}

// The same limit frees the claim of a frozen process.
func TestVitessEndsALongTransaction(t *testing.T) {
	c := start(t, map[string]string{"queryserver-config-transaction-timeout": "4s"})
	behind := c.behind(t, "shop:80-")
	must.Succeed(t, c.direct(t, "shop:80-").Migrate(t.Context())) // without that limit
	s := c.site(t, "shop:80-")
	// The handler meets the rollback at COMMIT, at a statement, and at one whose error Vitess hides.
	for _, next := range []string{"", "SELECT 1 FROM ledger", "SET max_execution_time = 1000"} {
		m := message(high)
		_, err := s.consumer(func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			if !await.Within(patience, func() bool { return number(t, behind, "SELECT COUNT(*) FROM performance_schema.data_locks") == 0 }) || next == "" {
				return nil
			}
			_, err := tx.ExecContext(ctx, next)
			return errors.Join(err, book("ledger")(ctx, tx, m))
		}).Process(t.Context(), m)
		wantError(t, err, yekbar.ErrTransient, "--queryserver-config-transaction-timeout")
		if !yekbar.CountsAsAttempt(err) {
			t.Errorf("it would be tried for ever: %v", err)
		}
		s.wantNothingStored(t, m)
	}
}

// Vitess adds all values of a statement to its error.
func TestErrorsHaveNoPayload(t *testing.T) {
	const secret = "4242-4242"
	c := start(t, nil)
	eachTarget(t, func(t *testing.T, target string) {
		s, m := c.site(t, target), message(secret)
		m.Payload = []byte(secret)
		for _, table := range []string{"ledger", "yekbar_outbox_messages", "yekbar_held_messages", "yekbar_queue_messages"} {
			must.Get(c.behind(t, target).Exec("ALTER TABLE " + table + " ADD needed INT NOT NULL"))
		}
		if _, err := s.db.Exec("INSERT INTO ledger (id) VALUES (?)", secret); !strings.Contains(fmt.Sprint(err), secret) {
			t.Fatalf("the error of Vitess itself has no value: %v", err)
		}
		_, handler := s.consumer(book("ledger")).Process(t.Context(), m)
		_, hold := whole.Backend(s).Hold(t.Context(), &yekbar.HeldMessage{Consumer: "books", MessageID: m.ID, Message: *m, State: yekbar.StateDead}, storage.AnyVersion)
		add := s.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			return must.Get(outbox.New(s.Store, outbox.Config{})).Add(ctx, tx, m)
		})
		for _, err := range []error{handler, hold, add, queuePublisher(s.db).Publish(t.Context(), []*yekbar.Message{m})} {
			if text := fmt.Sprint(err); strings.Contains(text, secret) || !strings.Contains(text, "'needed'") {
				t.Errorf("want the cause, and no payload: %v", err)
			}
		}
	})
}

// vtcombo has no network between its parts, and no failover. So these texts come from the source
// of Vitess, and the test is short.
func TestErrorsThatOneProcessCannotShow(t *testing.T) {
	const shard, tablet = "target: shop.-80.primary: ", "target: shop.-80.primary: vttablet: rpc error: code = "
	for _, test := range []struct {
		number uint16
		text   string
		want   error
	}{
		{1105, shard + "primary is not serving, there may be a reparent operation in progress", yekbar.ErrUnavailable},
		{1105, shard + "current keyspace is being resharded", yekbar.ErrUnavailable},
		{1105, tablet + "Unavailable desc = connection refused", yekbar.ErrUnavailable},
		{1105, tablet + "FailedPrecondition desc = wrong tablet type: PRIMARY, want: REPLICA or []", yekbar.ErrUnavailable},
		{1105, "VT15001: transaction error, issue ROLLBACK and retry the transaction: x", yekbar.ErrUnavailable},
		{1317, tablet + "Aborted desc = transaction 17: not found", yekbar.ErrUnavailable},
		{1105, tablet + "FailedPrecondition desc = disallowed due to rule: enforce denied tables", yekbar.ErrEnvironment},
		{1317, "transaction rolled back to reverse changes of partial DML execution: multi-db transaction attempted: []", yekbar.ErrEnvironment},

		{1317, "Query execution was interrupted", nil},
		{1317, tablet + "DeadlineExceeded desc = context deadline exceeded", nil},
		{1062, tablet + "AlreadyExists desc = Duplicate entry 'multi-db transaction attempted'", nil},
		{1105, `could not map [VARCHAR("` + shard + `x")] to a keyspace id`, nil},
	} {
		if got, _ := sqlerror.FromServer(&mysql.MySQLError{Number: test.number, Message: test.text}); !errors.Is(got, test.want) {
			t.Errorf("%s is %v, want %v", test.text, got, test.want)
		}
	}
}
