package recovery_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the wallet that docs/runbooks/run-again.md describes, and its bank.

const walletTables = `
	CREATE TABLE accounts (id text PRIMARY KEY, balance bigint NOT NULL);
	CREATE TABLE deposits (account text NOT NULL, cents bigint NOT NULL);
	CREATE TABLE withdrawals (
		id text PRIMARY KEY,
		account text NOT NULL,
		cents bigint NOT NULL,
		fee bigint NOT NULL,
		status text NOT NULL,
		booked_at timestamptz NOT NULL DEFAULT now())`

// callsAtOnce is how many payouts the wallet has in flight.
const callsAtOnce = 2

// A Payout is a request to the bank. An order for a withdrawal has the same fields.
type Payout struct {
	Order   string `json:"order"`
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
}

// An Answer is the bank's response.
type Answer struct {
	Status string `json:"status"`
}

// A wallet books withdrawals, pays them out, and publishes each outcome.
type wallet struct {
	*manual.Shop
	t    *testing.T
	bank *bank

	mu        sync.Mutex
	published map[string][]string // by order: topic and payload of each message, without duplicates
	seen      map[string]bool
}

func newWallet(t *testing.T, page *manual.Page) *wallet {
	w := &wallet{t: t, Shop: manual.NewShop(t, page), bank: newBank(t)}
	w.published = map[string][]string{}
	w.seen = map[string]bool{}
	w.Exec(walletTables)
	return w
}

// newService returns the wallet's service before it opens its source, and the repair with its parts.
// It has its own connections, as a process has.
func (w *wallet) newService() (*service.Service[pgx.Tx], repair) {
	settings := must.Get(pgxpool.ParseConfig(w.Database))
	settings.MaxConns = 8
	pgxstore.Guard(settings)
	pool := must.Get(pgxpool.NewWithConfig(w.t.Context(), settings))
	w.t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{})

	app := service.New(store, service.Config{Logger: w.Log.Logger()})
	box := app.Outbox(&push.Publisher{Send: w.publish})

	// Without Repeat, an unclear call is unknown. The timeout is long, because the test holds calls.
	bank := effect.HTTP{URL: w.bank.url}
	config := effect.Config{Timeout: 10 * time.Minute}
	payouts := app.Effect("payout", bank.Do, effect.ThenJSON(storePayout(box)), config, worker.Config{Concurrency: callsAtOnce})

	refunds := app.Effect("refund-fee", bank.Do, effect.ThenJSON(storeRefund), config)

	must.Succeed(w.t, app.Err())
	return app, repair{pool, store, payouts, refunds, box}
}

// newRepair returns the repair of a process that runs no workers.
func (w *wallet) newRepair() repair {
	_, r := w.newService()
	return r
}

// deploy starts a release that computes fees with the given function.
func (w *wallet) deploy(feeOf func(cents int64) int64) (stop func()) {
	app, parts := w.newService()
	source := service.OpenSource(w.t.Context(), app, natsbroker.OpenSource, w.SourceURL())
	app.Consume("wallet", source, withdraw(parts.payouts, parts.box, feeOf))
	return w.Start(app)
}

func withdraw(payouts *effect.Effect[pgx.Tx], box *outbox.Outbox[pgx.Tx], feeOf func(int64) int64) yekbar.Handler[pgx.Tx] {
	return yekbar.JSON(func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Payout) error {
		tag, err := tx.Exec(ctx, `UPDATE accounts SET balance = balance - $1 WHERE id = $2 AND balance >= $1`, o.Cents, o.Account)
		if err != nil {
			return err
		}

		fee := feeOf(o.Cents)
		const insert = `INSERT INTO withdrawals VALUES ($1, $2, $3, $4, $5)`
		if tag.RowsAffected() == 0 {
			if _, err := tx.Exec(ctx, insert, o.Order, o.Account, o.Cents, fee, "refused"); err != nil {
				return err
			}
			return box.AddJSON(ctx, tx, "withdrawal.refused", o.Account, map[string]any{"order": o.Order})
		}

		if _, err := tx.Exec(ctx, insert, o.Order, o.Account, o.Cents, fee, "sending"); err != nil {
			return err
		}
		if err := payouts.PlanJSON(ctx, tx, "", Payout{o.Order, o.Account, o.Cents - fee}); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "withdrawal.booked", o.Account, map[string]any{"order": o.Order, "fee": fee})
	})
}

// storePayout returns the function that stores the bank's answer. It gives a declined withdrawal
// back to the account, with its fee.
func storePayout(box *outbox.Outbox[pgx.Tx]) func(context.Context, pgx.Tx, *effect.Call, Payout, Answer) error {
	return func(ctx context.Context, tx pgx.Tx, _ *effect.Call, p Payout, a Answer) error {
		var cents int64
		err := tx.QueryRow(ctx, `UPDATE withdrawals SET status = $1 WHERE id = $2 RETURNING cents`, a.Status, p.Order).Scan(&cents)
		if err != nil || a.Status == "paid" {
			return err
		}

		if _, err := tx.Exec(ctx, `UPDATE accounts SET balance = balance + $1 WHERE id = $2`, cents, p.Account); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "withdrawal.declined", p.Account, map[string]any{"order": p.Order})
	}
}

// publish receives a message from the relay. Like a consumer, it drops duplicates.
func (w *wallet) publish(_ context.Context, m *yekbar.Message, _ map[string]string) error {
	var about Payout
	if err := json.Unmarshal(m.Payload, &about); err != nil {
		return err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if key := m.Source + " " + m.ID; !w.seen[key] {
		w.seen[key] = true
		w.published[about.Order] = append(w.published[about.Order], m.Topic+" for "+m.OrderingKey+" "+string(m.Payload))
	}
	return nil
}

// A response is the bank's reaction to one call.
type response int

const (
	pays response = iota
	declines
	paysAndTimesOut
	timesOut
	paysWhenReleased
)

// A bank pays. It ignores idempotency keys, so each repeated call shows.
type bank struct {
	url     string
	held    chan struct{} // gets a value when a call begins to wait
	release chan struct{} // each value lets one waiting call go on

	mu        sync.Mutex
	responses map[string][]response // by order: what its next calls get; afterwards the bank pays
	paid      []Payout
}

func newBank(t *testing.T) *bank {
	b := &bank{responses: map[string][]response{}}
	b.held = make(chan struct{}, callsAtOnce)
	b.release = make(chan struct{}, callsAtOnce)

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var p Payout
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil || p.Cents <= 0 {
			http.Error(w, "no amount", http.StatusBadRequest)
			return
		}
		b.serve(t.Context(), w, p)
	}))
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *bank) serve(ctx context.Context, w http.ResponseWriter, p Payout) {
	switch b.next(p.Order) {
	case declines:
		_, _ = fmt.Fprint(w, `{"status": "declined"}`)
		return
	case timesOut:
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	case paysAndTimesOut:
		b.pay(p)
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	case paysWhenReleased:
		b.held <- struct{}{}
		select {
		case <-b.release:
		case <-ctx.Done():
		}
	case pays:
	}

	b.pay(p)
	_, _ = fmt.Fprint(w, `{"status": "paid"}`)
}

func (b *bank) expect(order string, responses []response) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.responses[order] = responses
}

func (b *bank) next(order string) response {
	b.mu.Lock()
	defer b.mu.Unlock()
	left := b.responses[order]
	if len(left) == 0 {
		return pays
	}
	b.responses[order] = left[1:]
	return left[0]
}

func (b *bank) pay(p Payout) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paid = append(b.paid, p)
}

func (b *bank) statement() []Payout {
	b.mu.Lock()
	defer b.mu.Unlock()
	return append([]Payout{}, b.paid...)
}
