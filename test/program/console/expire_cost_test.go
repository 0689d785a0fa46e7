package console_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A lastQuery keeps the last statement that a connection has sent.
type lastQuery struct{ pgx.TraceQueryStartData }

func (q *lastQuery) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	q.TraceQueryStartData = data
	return ctx
}

func (*lastQuery) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// PostgreSQL compiles a statement each time if it expects a cost above jit_above_cost. That takes
// far longer than a step of an expiry, so the expected cost must not grow with the tables.
func TestAStepOfAnExpiryHasTheSameCostAtAnySize(t *testing.T) {
	t.Parallel()
	const n, jitAboveCost = 20_000, 100_000

	config, err := pgx.ParseConfig(servers.PostgreSQL(t))
	must.Succeed(t, err)
	var last lastQuery
	config.Tracer = &last
	db := stdlib.OpenDB(*config)
	defer db.Close()
	db.SetMaxOpenConns(1)
	store := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{})
	must.Succeed(t, store.Migrate(t.Context()))

	b := newBacklog(t, store)
	b.holdDistinct(n, "inventory", yekbar.StateDead, yekbar.ReasonAttempts)
	b.insert(n, schema.AuditLog, "actor", "'ada'", "reason", "'a test'", "consumer_name", "'inventory'", "action", "'replay'", "message_id", "CONCAT('dead-', i)")
	b.exec("ANALYZE")

	step := erasure.Step{Consumer: "inventory", Age: time.Hour, Limit: 100, DryRun: true}
	expired, err := whole.Backend(store).Eraser().ExpireDead(t.Context(), step)
	must.Succeed(t, err)
	if len(expired) != step.Limit || !strings.Contains(last.SQL, schema.HeldMessages) {
		t.Fatalf("%d messages have expired, want %d; the last statement was %s", len(expired), step.Limit, last.SQL)
	}

	// The first argument holds the options of the driver.
	var text []byte
	must.Succeed(t, db.QueryRowContext(t.Context(), "EXPLAIN (FORMAT JSON) "+last.SQL, last.Args[1:]...).Scan(&text))
	var plans []struct {
		Plan struct {
			Cost float64 `json:"Total Cost"`
		}
	}
	must.Succeed(t, json.Unmarshal(text, &plans))
	if cost := plans[0].Plan.Cost; cost > jitAboveCost/10 {
		t.Errorf("with %d dead messages, PostgreSQL expects a cost of %.0f for %d of them", n, cost, step.Limit)
	}
}
