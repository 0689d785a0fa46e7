package recovery_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// This file has the code that docs/runbooks/run-again.md shows or describes.

type repair struct {
	pool             *pgxpool.Pool
	store            *pgxstore.Store
	payouts, refunds *effect.Effect[pgx.Tx]
	box              *outbox.Outbox[pgx.Tx]
}

func (r repair) all(ctx context.Context) error {
	rows, err := r.pool.Query(ctx, `SELECT id `+repairable+` ORDER BY id`)
	if err != nil {
		return fmt.Errorf("find the wrong rows: %w", err)
	}
	orders, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return fmt.Errorf("find the wrong rows: %w", err)
	}

	for _, order := range orders {
		err := r.store.InTx(ctx, func(ctx context.Context, tx pgx.Tx) error {
			return r.one(ctx, tx, order)
		})
		if err != nil {
			return fmt.Errorf("repair %s: %w", order, err)
		}
	}
	return nil
}

// The repair waits for the end of a payout, because the bank may still decline it.
const repairable = `FROM wrong_fees WHERE status IN ('paid', 'dropped')`

func (r repair) one(ctx context.Context, tx pgx.Tx, order string) error {
	// Lock the row, and look again. Another run may have repaired it meanwhile.
	var account, status string
	var cents, bookedFee, rightFee int64
	err := tx.QueryRow(ctx,
		`SELECT account, status, cents, fee, right_fee `+repairable+` AND id = $1 FOR UPDATE`,
		order).Scan(&account, &status, &cents, &bookedFee, &rightFee)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil
	}
	if err != nil {
		return err
	}

	// Move the money. The ID is the same in every run, and differs for every order.
	id := "fee-repair-1/" + order
	switch {
	case status == "dropped": // nothing was paid
		status = "sending"
		err = r.payouts.PlanJSON(ctx, tx, id, Payout{order, account, cents - rightFee})
	case bookedFee > rightFee: // too little was paid
		err = r.refunds.PlanJSON(ctx, tx, id, Payout{order, account, bookedFee - rightFee})
	default: // too much was paid
		_, err = tx.Exec(ctx, `UPDATE accounts SET balance = balance - $1 WHERE id = $2`,
			rightFee-bookedFee, account)
	}
	if err != nil {
		return err
	}

	// The right fee takes the row out of the view.
	_, err = tx.Exec(ctx, `UPDATE withdrawals SET fee = $1, status = $2 WHERE id = $3`,
		rightFee, status, order)
	if err != nil {
		return err
	}

	// Tell the services that have heard of the wrong fee.
	m := &yekbar.Message{ID: id, Source: "wallet", Topic: "withdrawal.corrected", OrderingKey: account}
	if err := m.SetJSON(map[string]any{"order": order, "fee": rightFee}); err != nil {
		return err
	}
	return r.box.Add(ctx, tx, m)
}

func storeRefund(ctx context.Context, tx pgx.Tx, _ *effect.Call, p Payout, a Answer) error {
	switch a.Status {
	case "paid":
		return nil
	case "declined":
		_, err := tx.Exec(ctx, `UPDATE accounts SET balance = balance + $1 WHERE id = $2`,
			p.Cents, p.Account)
		return err
	default:
		return yekbar.Permanent(errors.New("the answer has no known status"))
	}
}
