package main

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"regexp"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

type order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
	Card  string `json:"card"`
}

type charge struct {
	Order string `json:"order"`
	Card  string `json:"card"`
	Cents int    `json:"cents"`
}

type payment struct {
	Status string `json:"status"`
}

func tenantOf(m *yekbar.Message) string { return m.Subject }

// A claim follows its tenant only if the tenant has the eight bytes that vschema.json expects, and
// if the identity is too short to be stored as a hash.
var validTenant, validID = regexp.MustCompile(`^[a-z0-9]{8}$`), regexp.MustCompile(`^[\w-]{1,64}$`)

func validate(m *yekbar.Message, o order) error {
	if !validTenant.MatchString(tenantOf(m)) || !validID.MatchString(m.ID) || len(m.Source) > 255 || o.Units < 1 || o.Units > 1000 {
		return errors.New("an order needs a tenant of 8 small letters or digits, an ID of up to 64 letters, digits or dashes, and 1 to 1000 units")
	}
	return nil
}

// placeOrder publishes an order to the topic of its tenant's shard. A client may repeat the request.
func placeOrder(keyspace *sqlstore.Keyspace, to broker.Publisher) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var o order
		tenant := r.PathValue("tenant") // a real shop takes it from the sign-in
		m := &yekbar.Message{Source: "/tenants/" + tenant, ID: r.PathValue("id"), Subject: tenant, Type: "order"}
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&o)
		if err = cmp.Or(err, validate(m, o), m.SetJSON(o)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
		defer cancel()
		shard, err := keyspace.ShardOf(ctx, tenant)
		if err == nil {
			m.Topic = topicOf(shard)
			err = to.Publish(ctx, []*yekbar.Message{m})
		}
		if err != nil {
			slog.ErrorContext(ctx, "an order was not published", "order", m.ID, "error", err)
			http.Error(w, "the order may not be placed; repeat the request", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	}
}

// A shop is the business of one shard.
type shop struct {
	box     *outbox.Outbox[*sql.Tx]
	charges *effect.Effect[*sql.Tx]
}

// takeStock changes only rows of the message's tenant.
func (s shop) takeStock(ctx context.Context, tx *sql.Tx, m *yekbar.Message, o order) error {
	if err := validate(m, o); err != nil {
		return yekbar.Permanent(err)
	}
	tenant, status := tenantOf(m), "reserved"
	var cents int
	err := tx.QueryRowContext(ctx, `SELECT cents FROM stock WHERE tenant = ? AND sku = ? AND units >= ? FOR UPDATE`, tenant, o.SKU, o.Units).Scan(&cents)
	if errors.Is(err, sql.ErrNoRows) {
		status = "sold-out"
	} else if err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, `INSERT INTO orders (tenant, id, status) VALUES (?, ?, ?)`, tenant, m.ID, status); err != nil || status == "sold-out" {
		return err
	}
	if _, err := tx.ExecContext(ctx, `UPDATE stock SET units = units - ? WHERE tenant = ? AND sku = ?`, o.Units, tenant, o.SKU); err != nil {
		return err
	}
	call := &yekbar.Message{Subject: tenant}
	if err := call.SetJSON(charge{m.ID, o.Card, cents * o.Units}); err != nil {
		return err
	}
	if err := s.charges.Plan(ctx, tx, call); err != nil {
		return err
	}
	return s.box.AddJSON(ctx, tx, "reserved", tenant, map[string]string{"tenant": tenant, "order": m.ID})
}

// paid stores the provider's answer. It is empty if a person has settled the charge without one.
func paid(ctx context.Context, tx *sql.Tx, call *effect.Call, c charge, p payment) error {
	_, err := tx.ExecContext(ctx, `UPDATE orders SET status = ? WHERE tenant = ? AND id = ?`, cmp.Or(p.Status, "settled by hand"), tenantOf(call.Message), c.Order)
	return err
}
