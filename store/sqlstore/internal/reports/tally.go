package reports

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

type tallyFilter struct {
	yekbar.HeldFilter
	dueAfter time.Time
}

// Tally counts held messages. Only the first sample of them are counted by reason. If dueAfter
// is not zero, the caller knows that none of them is due until then.
func (r Reporter) Tally(ctx context.Context, held yekbar.HeldFilter, dueAfter time.Time, sample int) (storage.Tally, error) {
	f := tallyFilter{held, dueAfter}
	first := f
	first.Limit = min(f.Limit, sample)
	t, err := r.shared.tallies.Ask(ctx, first, r.tallyEach)

	if err == nil && t.Count == int64(sample) && f.Limit > sample {
		from, args := r.firstRows("1 AS one", f)
		err = r.db.Read(ctx, query.Into(&t.Count), "SELECT COUNT(*) FROM "+from, args...)
	}
	if err != nil {
		return storage.Tally{}, fmt.Errorf("sqlstore: count the %s messages of consumer %q: %w", f.State, f.Consumer, err)
	}
	return t, nil
}

// tallyEach counts the messages of each filter by reason. Filters that differ only in their
// arguments, as those of a process's workers do, share a statement.
func (r Reporter) tallyEach(ctx context.Context, filters []tallyFilter) ([]storage.Tally, error) {
	tallies := make([]storage.Tally, len(filters))
	argsByText := map[string][][]any{}
	for place, f := range filters {
		tallies[place].Reasons = map[string]int64{}
		from, args := r.firstRows("h.reason, h.held_at", f)
		text := query.Clauses(
			"SELECT 0 + ?, reason, COUNT(*), "+r.sql.Micros("MIN(held_at)"), // the sum gives the place a type
			"FROM "+from,
			"GROUP BY reason",
		)
		argsByText[text] = append(argsByText[text], append([]any{place}, args...))
	}

	add := func(rows *sql.Rows) error {
		var place, n int64
		var reason string
		var at query.Instant
		if err := rows.Scan(&place, &reason, &n, &at); err != nil {
			return err
		}
		t := &tallies[place]
		if t.Count == 0 || at.Before(t.Oldest) {
			t.Oldest = at.Time
		}
		t.Reasons[reason] = n
		t.Count += n
		return nil
	}
	for _, text := range slices.Sorted(maps.Keys(argsByText)) {
		if err := r.sql.Union(query.Reader(ctx, r.db), add, text, argsByText[text]); err != nil {
			return nil, err
		}
	}
	return tallies, nil
}

// firstRows returns a subquery for the first rows of a filter, in the order of the state's index.
func (r Reporter) firstRows(columns string, f tallyFilter) (text string, args []any) {
	first, args := r.sql.FirstHeld(f.HeldFilter, f.dueAfter, f.Limit)
	return "(" + query.Clauses("SELECT "+columns, "FROM "+r.sql.Table(schema.HeldMessages)+" h", first) + ") first_rows", args
}
