package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
)

const (
	quietTime   = 15 * time.Minute // a session without a reading is closed after this time
	centsPerKWh = 40
)

// An event is a station's reading, or its stop. The session is also the message's ordering key.
type event struct {
	Session string `json:"session"` // never used again, by any station
	Card    string `json:"card"`
	Wh      int32  `json:"wh"` // since the session began, so a lost reading loses no energy
}

// eventID identifies an event. A station's counter begins again when the station restarts, even
// within a session. With the counter alone, a new event would be taken for an old one.
var eventID = yekbar.FromJSON("session", "counter", "at").ID

type charge struct {
	Session string `json:"session"`
	Card    string `json:"card"`
	Cents   int    `json:"cents"`
}

type payment struct {
	Status string `json:"status"`
}

type billed struct {
	Session string `json:"session"`
	Cents   int    `json:"cents"`
	Status  string `json:"status"`
}

type billing struct {
	idle    *service.Timer[pgx.Tx]
	charges *effect.Effect[pgx.Tx]
	box     *outbox.Outbox[pgx.Tx]
}

// read keeps a session open. It also opens one again that the timer has closed: its station was
// offline, and the car is still charging.
func (b *billing) read(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e event) error {
	// A timer that fires is locked before its handler locks the session. The same order here,
	// and in stop, avoids a deadlock.
	if err := b.idle.Set(ctx, tx, e.Session, quietTime, nil); err != nil {
		return err
	}

	wasStopped, err := record(ctx, tx, e)
	if err != nil || !wasStopped {
		return err
	}
	return b.idle.Cancel(ctx, tx, e.Session)
}

// stop closes a session for good. The event has the last reading.
func (b *billing) stop(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e event) error {
	if err := b.idle.Cancel(ctx, tx, e.Session); err != nil {
		return err
	}

	wasStopped, err := record(ctx, tx, e)
	if err != nil || wasStopped {
		return err
	}
	return b.closeSession(ctx, tx, e.Session, "stopped")
}

// closeIdle is the timer's handler. The timer's key is the session.
func (b *billing) closeIdle(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
	return b.closeSession(ctx, tx, m.OrderingKey, "idle")
}

// record opens the event's session, and stores its reading. Events can come in any order, so
// the highest reading counts. A session that was stopped stays as it is.
func record(ctx context.Context, tx pgx.Tx, e event) (wasStopped bool, err error) {
	if e.Card == "" || e.Wh < 0 {
		return false, yekbar.Permanent(errors.New("the event has no card, or a negative reading; correct it, or discard it"))
	}

	tag, err := tx.Exec(ctx, `
		INSERT INTO sessions AS s (id, card, wh) VALUES ($1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET state = 'open', wh = greatest(s.wh, excluded.wh)
		WHERE s.state <> 'stopped'`, e.Session, e.Card, e.Wh)
	return tag.RowsAffected() == 0, err
}

// closeSession plans a charge for the energy that no earlier closing has billed.
func (b *billing) closeSession(ctx context.Context, tx pgx.Tx, session, state string) error {
	var card string
	var wh, billedWh int
	row := tx.QueryRow(ctx, `SELECT card, wh, billed_wh FROM sessions WHERE id = $1 FOR UPDATE`, session)
	if err := row.Scan(&card, &wh, &billedWh); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `UPDATE sessions SET state = $2, billed_wh = wh WHERE id = $1`, session, state); err != nil {
		return err
	}

	cents := price(wh) - price(billedWh)
	if cents == 0 {
		return nil
	}

	// After a restore, a stop may close a session that the timer had closed. With this ID, both
	// send the provider the same idempotency key.
	id := fmt.Sprintf("%s/%d", session, billedWh)
	return b.charges.PlanJSON(ctx, tx, id, charge{session, card, cents})
}

// price returns whole cents, rounded down.
func price(wh int) int { return wh * centsPerKWh / 1000 }

// announce publishes the provider's answer. It is empty if a person has settled the charge without one.
func (b *billing) announce(ctx context.Context, tx pgx.Tx, _ *effect.Call, c charge, p payment) error {
	return b.box.AddJSON(ctx, tx, "charging.billed", c.Session, billed{c.Session, c.Cents, cmp.Or(p.Status, "settled by hand")})
}
