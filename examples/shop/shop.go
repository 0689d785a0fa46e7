package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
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

// orderID derives an order's ID from the customer and the Idempotency-Key. A request that is
// repeated after a restore then makes the same order, message and charge. With a random ID or
// a row's number, the provider would see a second charge.
func orderID(r *http.Request) string {
	request, _ := yekbar.CauseFrom(r.Context())
	sum := sha256.Sum256([]byte(request.MessageID))
	return hex.EncodeToString(sum[:16])
}

func (s *shop) placeOrder(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	var e orderPlaced
	if json.NewDecoder(r.Body).Decode(&e) != nil || e.Units < 1 || e.Units > 1000 {
		http.Error(w, "send sku, card, and 1 to 1000 units", http.StatusBadRequest)
		return nil //nolint:nilerr // the answer 400 reports it
	}
	e.Order = orderID(r)
	tag, err := tx.Exec(r.Context(), `INSERT INTO orders (id, customer, sku, units) VALUES ($1, $2, $3, $4) ON CONFLICT DO NOTHING`, e.Order, customer(r), e.SKU, e.Units)
	if err != nil {
		return err
	}
	if tag.RowsAffected() == 0 { // orders are kept longer than keys
		http.Error(w, "this Idempotency-Key has placed order "+e.Order+"; send a new key for a new order", http.StatusUnprocessableEntity)
		return nil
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

// lockOrder returns an order's status. After a restore the order can be missing until its
// client repeats the request. The error has the message retried: if it counted as applied,
// its second copy would be a duplicate.
func lockOrder(ctx context.Context, tx pgx.Tx, id string) (status string, err error) {
	err = tx.QueryRow(ctx, `SELECT status FROM orders WHERE id = $1 FOR UPDATE`, id).Scan(&status)
	if errors.Is(err, pgx.ErrNoRows) {
		err = fmt.Errorf("order %q is missing; have its client repeat the request", id)
	}
	return status, err
}

// takeStock and returnStock look at the status, because NATS may deliver the cancellation first.
func (s *shop) takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, e orderPlaced) error {
	status, err := lockOrder(ctx, tx, e.Order)
	if err != nil || status != "new" {
		return err
	}
	if _, err := tx.Exec(ctx, `UPDATE orders SET status = 'reserved' WHERE id = $1`, e.Order); err != nil {
		return err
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
	status, err := lockOrder(ctx, tx, e.Order)
	if err == nil && status == "reserved" {
		_, err = tx.Exec(ctx, `UPDATE stock SET units = stock.units + o.units FROM orders o WHERE o.id = $1 AND stock.sku = o.sku`, e.Order)
	}
	if err != nil {
		return err
	}
	_, err = tx.Exec(ctx, `UPDATE orders SET status = 'cancelled' WHERE id = $1`, e.Order)
	return err
}

// paid stores the provider's answer. It is empty if a person has settled the charge without one.
func paid(ctx context.Context, tx pgx.Tx, _ *effect.Call, c charge, p payment) error {
	_, err := tx.Exec(ctx, `UPDATE orders SET payment = $2 WHERE id = $1`, c.Order, cmp.Or(p.Status, "settled by hand"))
	return err
}
