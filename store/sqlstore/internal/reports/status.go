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
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore/internal/query"
)

// A statusFunc returns the status of a consumer, to be filled in.
type statusFunc func(consumer string) *yekbar.ConsumerStatus

// Consumers returns the status of all consumers, sorted by name.
func (r Reporter) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return r.consumers(ctx, r.readRegistered, r.findClaimants, r.countHeld)
}

// consumers returns the consumers that the reads fill in, sorted by name.
func (r Reporter) consumers(ctx context.Context, reads ...func(context.Context, statusFunc) error) ([]yekbar.ConsumerStatus, error) {
	all := make(map[string]*yekbar.ConsumerStatus)
	statusOf := func(name string) *yekbar.ConsumerStatus {
		if all[name] == nil {
			all[name] = &yekbar.ConsumerStatus{Name: name, Reasons: map[string]int64{}}
		}
		return all[name]
	}
	for _, read := range reads {
		if err := read(ctx, statusOf); err != nil {
			return nil, fmt.Errorf("sqlstore: read the status of all consumers: %w", err)
		}
	}
	var list []yekbar.ConsumerStatus
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, *all[name])
	}
	return list, nil
}

func (r Reporter) readRegistered(ctx context.Context, statusOf statusFunc) error {
	d := r.sql
	lastSaved := "(SELECT MAX(p.saved_at) FROM " + r.sql.Table(schema.Positions) + " p WHERE p.consumer_name = c.consumer_name)"
	settingsColumn := "''"
	if d.Kind == schema.PostgreSQL { // to_jsonb also works before the column exists
		settingsColumn = "COALESCE(pg_catalog.to_jsonb(c) ->> 'settings', '')"
	}
	return r.db.Read(ctx, func(rows *sql.Rows) error {
		var c yekbar.ConsumerStatus
		var watermark, pausedAt, called, saved, selfPaused query.Instant
		var reasons, stored string
		err := rows.Scan(&c.Name, query.Encoded(&c.Subscription), &watermark, &c.Paused, query.Encoded(&c.PausedBy.Name), query.Encoded(&c.PausedBy.Reason), &pausedAt, &called, &saved, &selfPaused, &reasons, &stored)
		if err != nil {
			return err
		}
		to := statusOf(c.Name)
		to.Subscription = c.Subscription
		to.Watermark = watermark.Time
		to.Paused = c.Paused
		to.PausedBy = c.PausedBy
		to.PausedAt = pausedAt.Time
		to.SeenAt = latest(called.Time, saved.Time)
		if s := settings.Parse(stored); s.OnlySQL() && c.Subscription == "" {
			to.SeenAt = saved.Time // yekbar prune has moved the watermark, and it is no worker
		}
		all, err := sqlvalue.DecodeErrors(reasons)
		if len(all) > 0 {
			to.SelfPausedAt = selfPaused.Time
			to.SelfPauseReason = all[len(all)-1]
		}
		return err
	}, query.Clauses(
		"SELECT c.consumer_name, c.subscription, "+d.Micros("c.watermark")+",",
		"  c.paused, c.paused_by, c.paused_reason, "+d.Micros("c.paused_at")+",",
		"  "+d.Micros("c.watermark_called_at")+", "+d.Micros(lastSaved)+",",
		"  "+d.Micros("a.changed_at")+", COALESCE(a.errors, '[]'), "+settingsColumn,
		"FROM "+r.sql.Table(schema.Consumers)+" c",
		"LEFT JOIN "+r.sql.Table(schema.Attempts)+" a ON a.consumer_name = c.consumer_name AND a.message_id = ?",
		"WHERE c.renamed_to IS NULL",
	), storage.SelfPauseID)
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// findClaimants finds the consumers that have claims, registered or not. It jumps from one name
// to the next in the primary key, so it reads one claim for each consumer.
func (r Reporter) findClaimants(ctx context.Context, statusOf statusFunc) error {
	if r.sql.Kind == schema.MariaDB {
		return r.findClaimantsInSteps(ctx, statusOf)
	}

	nameAfter := func(name string) string {
		return "(SELECT p.consumer_name FROM " + r.sql.Table(schema.ProcessedMessages) + " p WHERE p.consumer_name > " + name + " ORDER BY p.consumer_name LIMIT 1)"
	}
	names, err := query.Column[string](query.Reader(ctx, r.db), query.Clauses(
		"WITH RECURSIVE claimants (name) AS (",
		"  SELECT "+nameAfter("''"),
		"  UNION ALL",
		"  SELECT "+nameAfter("c.name")+" FROM claimants c WHERE c.name IS NOT NULL",
		")",
		"SELECT name FROM claimants WHERE name IS NOT NULL",
	))
	for _, name := range names {
		statusOf(name)
	}
	return err
}

// findClaimantsInSteps sends a query for each jump. In a subquery, MariaDB and MySQL can't be
// relied on to jump.
func (r Reporter) findClaimantsInSteps(ctx context.Context, statusOf statusFunc) error {
	for name, found := "", true; found; {
		found = false
		err := r.db.Read(ctx, func(rows *sql.Rows) error {
			found = true
			err := rows.Scan(&name)
			statusOf(name)
			return err
		}, query.Clauses(
			"SELECT consumer_name",
			"FROM "+r.sql.Table(schema.ProcessedMessages),
			"WHERE consumer_name > ?",
			"ORDER BY consumer_name",
			"LIMIT 1",
		), name)
		if err != nil {
			return err
		}
	}
	return nil
}

// CountHeld counts the parked and the dead messages of a consumer.
func (r Reporter) CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	c := &yekbar.ConsumerStatus{Name: consumer, Reasons: map[string]int64{}}
	others := &yekbar.ConsumerStatus{Reasons: map[string]int64{}}
	err := r.countHeld(ctx, func(name string) *yekbar.ConsumerStatus {
		if name == consumer {
			return c
		}
		return others
	})
	if err != nil {
		return yekbar.ConsumerStatus{}, fmt.Errorf("sqlstore: count the held messages of consumer %q: %w", consumer, err)
	}
	return *c, nil
}

func (r Reporter) countHeld(ctx context.Context, statusOf statusFunc) error {
	return r.db.Read(ctx, func(rows *sql.Rows) error {
		var name, reason string
		var state yekbar.State
		var n int64
		var oldest query.Instant
		if err := rows.Scan(&name, &state, &reason, &n, &oldest); err != nil {
			return err
		}
		c := statusOf(name)
		c.Reasons[reason] += n
		if state == yekbar.StateDead {
			c.Dead += n
			return nil
		}
		c.Parked += n
		if c.OldestParked.IsZero() || oldest.Before(c.OldestParked) {
			c.OldestParked = oldest.Time
		}
		return nil
	}, query.Clauses(
		"SELECT consumer_name, state, reason, COUNT(*), "+r.sql.Micros("MIN(held_at)"),
		"FROM "+r.sql.Table(schema.HeldMessages),
		"GROUP BY consumer_name, state, reason",
	))
}
