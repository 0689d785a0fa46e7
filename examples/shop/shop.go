package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
)

type orderPlaced struct {
	Order string `json:"order"`
	SKU   string `json:"sku"`
	Units int    `json:"units"`
	Card  string `json:"card"`
}

type orderCancelled struct {
	Order string `json:"order"`
}

type charge struct {
	Order string `json:"order"`
	Card  string `json:"card"`
	Cents int    `json:"cents"`
}

type payment struct {
	Status string `json:"status"`
}

type shop struct {
	box     *outbox.Outbox[pgx.Tx]
	charges *effect.Effect[pgx.Tx]
}

// customer stands for real authentication.
func customer(r *http.Request) string { return r.Header.Get("X-Customer") }

func (s *shop) placeOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	var e orderPlaced
	if json.NewDecoder(r.Body).Decode(&e) != nil || e.Units < 1 || e.Units > 1000 {
		http.Error(w, "send sku, card, and 1 to 1000 units", http.StatusBadRequest)
		return nil //nolint:nilerr // the answer 400 reports it
	}
	e.Order = rand.Text()
	if _, err := tx.Exec(r.Context(), `INSERT INTO orders (id, customer, sku, units) VALUES ($1, $2, $3, $4)`, e.Order, customer(r), e.SKU, e.Units); err != nil {
		return err
	}
	if err := s.box.AddJSON(r.Context(), tx, "orders.placed", e.Order, e); err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return json.NewEncoder(w).Encode(map[string]string{"order": e.Order})
}

func (s *shop) cancelOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	var e orderCancelled
	err := tx.QueryRow(r.Context(), `SELECT id FROM orders WHERE id = $1 AND customer = $2`, r.PathValue("id"), customer(r)).Scan(&e.Order)
	if errors.Is(err, pgx.ErrNoRows) {
		http.NotFound(w, r)
		return nil
	} else if err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return s.box.AddJSON(r.Context(), tx, "orders.cancelled", e.Order, e)
}

// takeStock and returnStock look at the status, because NATS may deliver the cancellation first.
func (s *shop) takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e orderPlaced) error {
	tag, err := tx.Exec(ctx, `UPDATE orders SET status = 'reserved' WHERE id = $1 AND status = 'new'`, e.Order)
	if err != nil || tag.RowsAffected() == 0 {
		return err // the cancellation came first
	}
	var cents int
	err = tx.QueryRow(ctx, `UPDATE stock SET units = units - $2 WHERE sku = $1 AND units >= $2 RETURNING cents`, e.SKU, e.Units).Scan(&cents)
	if errors.Is(err, pgx.ErrNoRows) {
		_, err = tx.Exec(ctx, `UPDATE orders SET status = 'sold-out' WHERE id = $1`, e.Order)
		return err
	}
	if err != nil {
		return err
	}
	return s.charges.PlanJSON(ctx, tx, e.Order, charge{e.Order, e.Card, cents * e.Units})
}

func (s *shop) returnStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e orderCancelled) error {
	_, err := tx.Exec(ctx, `
		WITH old AS (SELECT * FROM orders WHERE id = $1 FOR UPDATE),
		     new AS (UPDATE orders SET status = 'cancelled' FROM old WHERE orders.id = old.id)
		UPDATE stock SET units = stock.units + old.units FROM old WHERE stock.sku = old.sku AND old.status = 'reserved'`, e.Order)
	return err
}

// paid stores the provider's answer. It is empty if a person has settled the charge without one.
func paid(ctx context.Context, tx pgx.Tx, _ *effect.Call, c charge, p payment) error {
	_, err := tx.Exec(ctx, `UPDATE orders SET payment = $2 WHERE id = $1`, c.Order, cmp.Or(p.Status, "settled by hand"))
	return err
}
