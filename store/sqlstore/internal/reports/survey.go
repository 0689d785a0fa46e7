package reports

import (
	"context"
	"database/sql"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/gather"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

const (
	briefHeadPage = 1280 // heads with the last error
	deadHeadPage  = 2560 // the same of dead messages; for much more, PostgreSQL would sort all rows

	// A tail is how many bytes from the end of the column errors are read for the last
	// error. A longer one needs a second query.
	firstTail   = 640
	longestTail = 1024
	tailStep    = 128 // each length is another prepared statement
)

// ListConsumers is Consumers without the counts of held messages.
func (r Reporter) ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	shared, err := r.shared.consumers.Ask(ctx, struct{}{}, gather.Once(func(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
		return r.consumers(ctx, r.readRegistered, r.findClaimants)
	}))

	own := slices.Clone(shared)
	for i := range own {
		own[i].Reasons = map[string]int64{}
	}
	return own, err
}

// Heads lists held messages without their content, newest first.
func (r Reporter) Heads(ctx context.Context, f storage.HeadFilter) iter.Seq2[*storage.Head, error] {
	page, tail := query.HeadPage, firstTail
	f.Brief = f.Brief || f.NoErrors || f.OnlyCause
	if f.Brief && f.State == yekbar.StateDead {
		page = deadHeadPage
	} else if f.Brief {
		page = briefHeadPage
	}
	return query.Pages(f.Limit, page, func(n int) ([]*storage.Head, error) {
		hs, err := r.headPage(ctx, f, n, tail)
		if err != nil {
			return nil, fmt.Errorf("sqlstore: list the held messages: %w", err)
		}
		if len(hs) > 0 {
			f.After = hs[len(hs)-1].Position
			tail = tailFor(hs)
		}
		return hs, nil
	})
}

// tailFor returns the tail for the page after hs, whose errors are likely to be similar.
func tailFor(hs []*storage.Head) int {
	longest := ""
	for _, h := range hs {
		if len(h.Errors) > 0 && len(h.Errors[0]) > len(longest) {
			longest = h.Errors[0]
		}
	}
	stored := len(sqlvalue.EncodeErrors([]string{longest}))
	return min((stored/tailStep+1)*tailStep, longestTail)
}

func (r Reporter) headPage(ctx context.Context, f storage.HeadFilter, n, tail int) (hs []*storage.Head, err error) {
	var (
		d       = r.sql
		h       storage.Head
		at, due query.Instant
		errors  sql.RawBytes
		cut     = map[int64]*storage.Head{} // their last error is longer than tail

		columns = "h.message_id, h.reason, h.position"
		dest    = []any{&h.MessageID, &h.Reason, &h.Position}
	)
	// With thousands of rows each column counts. So those that the filter gives are left out.
	add := func(needed bool, column string, to any) {
		if needed {
			columns, dest = columns+", "+column, append(dest, to)
		}
	}
	h.Consumer = f.Consumer
	h.State = f.State
	add(f.Consumer == "", "h.consumer_name", &h.Consumer)
	add(f.State == "", "h.state", &h.State)
	add(!f.OnlyCause, "h.attempts", (*query.Integer)(&h.Attempts))
	add(!f.OnlyCause, "h.ordered", &h.Ordered)
	add(!f.OnlyCause, "h.ordering_key", query.Encoded(&h.Message.OrderingKey))
	add(!f.OnlyCause, d.Micros("h.held_at"), &at)
	add(f.State != yekbar.StateDead, d.Micros("h.due_at"), &due)
	add(f.Brief && !f.NoErrors, d.Tail("h.errors", tail), &errors)
	add(!f.Brief, "h.errors", &errors)
	add(!f.Brief, "h.topic", query.Encoded(&h.Message.Topic))
	add(!f.Brief, d.Size("h.payload"), (*query.Integer)(&h.PayloadBytes))

	from, args := r.headRows(f, n)
	err = r.db.Read(ctx, func(rows *sql.Rows) (err error) {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		var ok bool
		one := h
		one.At, one.Due, hs = at.Time, due.Time, append(hs, &one)
		switch {
		case !f.Brief:
			one.Errors, err = sqlvalue.DecodeErrors(string(errors))
		case !f.NoErrors:
			one.Errors, ok = lastOfErrors(errors)
			if !ok {
				cut[one.Position] = &one
			}
		}
		return err
	}, query.Clauses("SELECT "+columns, from), args...)
	if err != nil {
		return nil, err
	}
	return hs, r.readLastErrors(ctx, cut)
}

// headRows returns the clauses that select the newest n rows of a filter, from FROM on.
func (r Reporter) headRows(f storage.HeadFilter, n int) (text string, args []any) {
	d, w, held := r.sql, query.HeldWhere(f.HeldFilter), r.sql.Table(schema.HeldMessages)+" h"
	if f.State == yekbar.StateDead && f.OrderingKey == "" && !f.Called {
		newest, args := d.NewestHeld(f.HeldFilter, n)
		return query.Clauses("FROM "+held, newest), args
	}

	from := held
	if f.OrderingKey != "" {
		w.Conditions, w.Args = append(w.Conditions, "h."+d.IsOrdered(), "h.key_hash = ?"), append(w.Args, sqlvalue.HashKey(f.OrderingKey))
	}
	if f.Called { // on SQLite, CROSS JOIN begins with the calls, which are few
		from = r.sql.Table(schema.EffectCalls) + " e CROSS JOIN " + held
		w.Conditions = append(w.Conditions, "e.consumer_name = h.consumer_name AND e.message_id = h.message_id AND (e.calls > e.undone OR e.answer IS NOT NULL)")
	}
	text = query.Clauses("FROM "+from, w.Text(), "ORDER BY h.position DESC", "LIMIT "+strconv.Itoa(n))
	if d.Kind == schema.SQLite && f.State != yekbar.StateDead {
		// No index has this order. SQLite would read every row of the consumer to sort
		// them, but each of its indexes has the positions.
		text = query.Clauses("FROM "+held, "WHERE h.position IN (SELECT h.position "+text+")", "ORDER BY h.position DESC")
	}
	return text, w.Args
}

// readLastErrors sets the last error of heads, by their positions.
func (r Reporter) readLastErrors(ctx context.Context, heads map[int64]*storage.Head) error {
	var positions []int64
	for position := range heads {
		positions = append(positions, position)
	}
	for some := range slices.Chunk(positions, query.ReadAtOnce) {
		err := r.db.Read(ctx, func(rows *sql.Rows) error {
			var position int64
			var errors sql.RawBytes
			if err := rows.Scan(&position, &errors); err != nil {
				return err
			}
			var ok bool
			h := heads[position]
			h.Errors, ok = lastOfErrors(errors)
			if ok {
				return nil
			}
			all, err := sqlvalue.DecodeErrors(string(errors))
			h.Errors = all[max(len(all)-1, 0):]
			return err
		}, query.Clauses("SELECT position, errors", "FROM "+r.sql.Table(schema.HeldMessages), "WHERE position IN ("+query.Numbers(some)+")"))
		if err != nil {
			return err
		}
	}
	return nil
}
