package relayqueue

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// Lease implements outboxtable.Queue.
func (q Queue) Lease(ctx context.Context, relay string, release []int, d time.Duration) (got outboxtable.Leases, err error) {
	err = q.own(ctx, "lease lanes", func(t queueTx) (err error) {
		got, err = t.leaseLanes(relay, release, d)
		return err
	})
	return got, err
}

// leaseLanes waits for no lane of another relay on PostgreSQL. So a relay that hangs in
// its transaction doesn't cost the others their leases.
func (t queueTx) leaseLanes(relay string, release []int, d time.Duration) (got outboxtable.Leases, err error) {
	dialect := t.sql
	relays, lanes, err := t.countRelays(relay, d)
	if err != nil {
		return got, err
	}
	got.Share = (outboxtable.Lanes + relays - 1) / relays
	got.Missing = max(0, outboxtable.Lanes-lanes)
	if dialect.Kind == schema.MariaDB { // its searches wait for every locked row that they pass, so relays take turns
		if _, err := t.lanes("ORDER BY lane FOR UPDATE"); err != nil {
			return got, err
		}
	}
	own, err := t.lanes("WHERE owner = ? AND leased_until > "+dialect.Now()+" ORDER BY lane"+dialect.ForUpdate(), relay)
	if err != nil {
		return got, err
	}
	got.Lanes = slices.DeleteFunc(own, func(l outboxtable.Lane) bool { return slices.Contains(release, l.Number) })
	if err := t.setLanes(laneNumbers(got.Lanes), "leased_until = "+dialect.Later()+" WHERE", dialect.Duration(d)); err != nil {
		return got, err
	}
	if err := t.setLanes(release, "owner = NULL, leased_until = NULL WHERE owner = ? AND", relay); err != nil || len(got.Lanes) >= got.Share {
		return got, err
	}
	released, args := laneIn(t.sql, "lane", append([]int{-1}, release...)) // a list can't be empty
	free, err := t.lanes("WHERE "+laneIsFree(dialect)+" AND NOT ("+released+") ORDER BY lane LIMIT ?"+dialect.SkipLocked(),
		append(args, got.Share-len(got.Lanes))...)
	if err != nil {
		return got, err
	}
	for _, lane := range free {
		got.Lanes = append(got.Lanes, outboxtable.Lane{Number: lane.Number, Token: lane.Token + 1})
	}
	return got, t.setLanes(laneNumbers(free), "token = token + 1, owner = ?, leased_until = "+dialect.Later()+" WHERE", relay, dialect.Duration(d))
}

// laneIsFree returns the condition for a lane that any relay may lease.
func laneIsFree(d query.Dialect) string {
	return "(leased_until IS NULL OR leased_until <= " + d.Now() + ")"
}

// lanes selects lanes. rest follows the statement's FROM clause.
func (t queueTx) lanes(rest string, args ...any) ([]outboxtable.Lane, error) {
	return query.All(t.Query, func(rows *sql.Rows) (outboxtable.Lane, error) {
		var lane outboxtable.Lane
		err := rows.Scan(&lane.Number, &lane.Token)
		return lane, err
	}, "SELECT lane, token FROM "+t.sql.Table(schema.OutboxLanes)+" "+rest, args...)
}

// setLanes updates lanes. set ends where the condition for the lanes follows.
func (t queueTx) setLanes(lanes []int, set string, args ...any) error {
	if len(lanes) == 0 {
		return nil
	}
	among, more := laneIn(t.sql, "lane", lanes)
	return t.Exec("UPDATE "+t.sql.Table(schema.OutboxLanes)+" SET "+set+" "+among, append(args, more...)...)
}

// lockLeases returns those of the lanes that are leased, with their current tokens. No
// other relay gets them until the transaction ends. Unless it must wait, PostgreSQL leaves
// out a lane that is just being renewed.
func (t queueTx) lockLeases(lanes []outboxtable.Lane, wait bool) ([]outboxtable.Lane, error) {
	d := t.sql
	lock := d.ForUpdate()
	if d.Kind == schema.PostgreSQL {
		lock = " FOR SHARE"
		if !wait {
			lock += " SKIP LOCKED"
		}
	}
	among, args := laneIn(t.sql, "lane", laneNumbers(lanes))
	return t.lanes("WHERE leased_until > "+d.Now()+" AND "+among+" ORDER BY lane"+lock, args...)
}

func laneNumbers(lanes []outboxtable.Lane) []int {
	ns := make([]int, len(lanes))
	for i, lane := range lanes {
		ns[i] = lane.Number
	}
	return ns
}

// laneIn returns the condition that a column has one of the lanes' numbers, and its arguments.
func laneIn(d query.Dialect, column string, lanes []int) (condition string, args []any) {
	ns := make([]int64, len(lanes))
	for i, lane := range lanes {
		ns[i] = int64(lane)
	}
	return d.In(column, ns)
}

// countRelays records that a relay is running for d, and counts all that are. The same query
// counts the rows of the lanes.
func (t queueTx) countRelays(relay string, d time.Duration) (relays, lanes int, err error) {
	dialect, table := t.sql, t.sql.Table(schema.OutboxRelays)
	text := "INSERT INTO " + table + " (relay, seen_until) VALUES (?, " + dialect.Later() + ")"
	if dialect.Kind == schema.MariaDB {
		text += " ON DUPLICATE KEY UPDATE seen_until = VALUES(seen_until)"
	} else {
		text += " ON CONFLICT (relay) DO UPDATE SET seen_until = excluded.seen_until"
	}
	if err := t.Exec(text, relay, dialect.Duration(d)); err != nil {
		return 0, 0, err
	}
	if err := t.Exec("DELETE FROM "+table+" WHERE seen_until < "+dialect.Later(), dialect.Duration(-time.Hour)); err != nil {
		return 0, 0, err
	}
	_, err = query.One(t.Query, []any{&relays, &lanes}, query.Clauses(
		"SELECT (SELECT COUNT(*) FROM "+table+" WHERE seen_until > "+dialect.Now()+"),",
		"  (SELECT COUNT(*) FROM "+dialect.Table(schema.OutboxLanes)+")",
	))
	return max(relays, 1), lanes, err
}

// Leave implements outboxtable.Queue. Like Lease, it locks the relay's row before the lanes.
func (q Queue) Leave(ctx context.Context, relay string) error {
	return q.own(ctx, "give back lanes", func(t queueTx) error {
		if err := t.Exec("DELETE FROM "+t.sql.Table(schema.OutboxRelays)+" WHERE relay = ?", relay); err != nil {
			return err
		}
		return t.Exec("UPDATE "+t.sql.Table(schema.OutboxLanes)+" SET owner = NULL, leased_until = NULL WHERE owner = ?", relay)
	})
}

// SeizeLanes pauses the relays: it takes all lanes from them, and leases them to owner for d.
// Leave frees them again.
func (q Queue) SeizeLanes(ctx context.Context, owner string, d time.Duration) error {
	return q.own(ctx, "pause the relays", func(t queueTx) error {
		return t.Exec(query.Clauses(
			"UPDATE "+q.sql.Table(schema.OutboxLanes),
			"SET token = token + 1, owner = ?, leased_until = "+q.sql.Later(),
		), owner, q.sql.Duration(d))
	})
}
