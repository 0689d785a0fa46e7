package effects_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// BenchmarkBusyAccount measures withdrawals from one account, by eight clients. The account's row
// is locked from the UPDATE to COMMIT, so the work in between decides the rate.
//
// Each withdrawal plans a payout. With "event", it first adds an outbox message too. Hand-written
// code has the same driver and pool, and inserts one row for each of these. Both take turns, and
// the ratio is Yekbar's rate divided by that of the hand-written code.
func BenchmarkBusyAccount(b *testing.B) {
	for _, network := range []struct {
		name    string
		latency time.Duration
	}{{"loopback", 0}, {"database-1ms", time.Millisecond}} {
		for _, work := range []string{"payout", "event+payout"} {
			for _, client := range walletClients {
				b.Run(network.name+"/"+work+"/"+client, func(b *testing.B) {
					c := walletConfig{client: client, url: servers.PostgreSQL(b), connections: clients}
					if network.latency > 0 {
						p := proxy.Start(b, c.url)
						p.SetLatency(network.latency)
						c.through = p.URL()
					}
					measureBusyAccount(b, openWallet(b, c), work != "payout")
				})
			}
		}
	}
}

func measureBusyAccount(b *testing.B, w *wallet, withEvent bool) {
	handWritten := &contestant{name: "hand-written", handle: w.handWritten(withEvent)}
	withYekbar := newContestant(b, "yekbar", w.store, func(ctx context.Context, tx tx, _ *yekbar.Message) error {
		if err := execute(ctx, tx, withdraw, 1); err != nil {
			return err
		}
		if withEvent {
			if err := w.outbox.Add(ctx, tx, &yekbar.Message{Topic: "balances", Payload: walletPayload}); err != nil {
				return err
			}
		}
		return w.payouts.Plan(ctx, tx, &yekbar.Message{Payload: walletPayload})
	})

	compete(b, 20, handWritten, withYekbar)
}

var walletPayload = []byte(`{"account":1,"amount":1,"currency":"EUR","iban":"DE02120300000000202051"}`)

// handWritten creates the tables of a wallet without Yekbar, and returns its handler.
func (w *wallet) handWritten(withEvent bool) func(context.Context, *yekbar.Message) error {
	w.exec("CREATE TABLE inbox (id text PRIMARY KEY)")
	w.exec("CREATE TABLE events (position bigserial PRIMARY KEY, id text NOT NULL, payload bytea NOT NULL)")
	w.exec("CREATE TABLE payouts (id text PRIMARY KEY, payload bytea NOT NULL)")

	return func(ctx context.Context, m *yekbar.Message) error {
		return w.ownTx(ctx, func(ctx context.Context, tx tx) error {
			err := errors.Join(
				execute(ctx, tx, "INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING", m.ID),
				execute(ctx, tx, withdraw, 1),
			)
			if withEvent {
				err = errors.Join(err, execute(ctx, tx, "INSERT INTO events (id, payload) VALUES ($1, $2)", m.ID, walletPayload))
			}
			return errors.Join(err, execute(ctx, tx, "INSERT INTO payouts VALUES ($1, $2)", m.ID, walletPayload))
		})
	}
}
