package nats

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// walletRole names the processes of a wallet, a service that needs the order of each account.
const walletRole = "nats wallet"

const walletAccounts = 50

// A booking is the payload of a wallet's message.
type booking struct {
	Number  int // in the order of all bookings, from 1
	Account int
	Cents   int
	Fails   bool // its first attempt in each process fails
	Kills   bool // it kills its process
}

// A walletConfig is the configuration of one process.
type walletConfig struct {
	Name, Database, Source string
	Work                   time.Duration // how long a handler takes besides its statement
	Timeout                time.Duration // of a handler, and of the search for a crashing message
	// TrustsOrder has the process claim that it is the only one, so that it accepts a shared consumer.
	TrustsOrder bool
}

// runWallet runs one replica. It prints its warnings and errors for the test.
func runWallet(ctx context.Context, c walletConfig, _ <-chan string) error {
	slog.SetDefault(slog.New(slog.NewJSONHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelWarn})))
	pool, err := pgxstore.Open(ctx, c.Database+"&pool_max_conns=20")
	if err != nil {
		return err
	}
	defer pool.Close()

	app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{})
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, c.Source)
	app.Consume("wallet", source, yekbar.JSON(c.handler()), yekbar.Config{Timeout: c.Timeout}, worker.Config{
		Order: worker.ByKey, DeadKeys: worker.GoOn, SingleProcess: c.TrustsOrder, StartTimeout: c.Timeout,
		Backoff: yekbar.Backoff{Min: 50 * time.Millisecond, Max: 200 * time.Millisecond}, ParkAfter: 40 * time.Millisecond,
	})
	subprocess.Say("running")
	return app.Run(ctx)
}

func (c walletConfig) handler() func(context.Context, pgx.Tx, *yekbar.Message, booking) error {
	var failed sync.Map
	return func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, b booking) error {
		if b.Kills {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			<-ctx.Done()
		}
		if b.Fails {
			if _, again := failed.LoadOrStore(b.Number, true); !again {
				return errors.New("as told")
			}
		}

		select {
		case <-time.After(c.Work):
		case <-ctx.Done():
			return ctx.Err()
		}

		// The account's row counts its bookings, so the ledger shows the order of their commits.
		_, err := tx.Exec(ctx, `
			WITH account AS (
				UPDATE accounts SET cents = cents + $3, bookings = bookings + 1 WHERE id = $2 RETURNING bookings
			)
			INSERT INTO ledger (number, account, position, process) SELECT $1, $2, bookings, $4 FROM account`,
			b.Number, b.Account, b.Cents, c.Name)
		return err
	}
}

// A wallet is a database, a subscription and three replicas.
type wallet struct {
	t        testing.TB
	sub      *subscription
	pool     *pgxpool.Pool
	config   walletConfig
	replicas [3]*replica
	started  []*replica // all that have ever run
	sent     []booking
}

type replica struct {
	*subprocess.Process
	name string
}

func newWallet(t testing.TB, sub *subscription) *wallet {
	t.Helper()
	w := &wallet{t: t, sub: sub, config: walletConfig{Database: servers.PostgreSQL(t), Source: sub.url, Work: 25 * time.Millisecond}}
	w.pool = must.Get(pgxstore.Open(t.Context(), w.config.Database))
	t.Cleanup(w.pool.Close)

	must.Succeed(t, pgxstore.New(w.pool, pgxstore.Config{}).Migrate(t.Context()))
	must.Get(w.pool.Exec(t.Context(), fmt.Sprintf(`
		CREATE TABLE accounts AS SELECT id, 0 AS cents, 0 AS bookings FROM generate_series(0, %d) AS id;
		ALTER TABLE accounts ADD PRIMARY KEY (id);
		CREATE TABLE ledger (number int, account int, position int, process text, at timestamptz DEFAULT clock_timestamp())`,
		walletAccounts-1)))
	return w
}

// start puts a new process in the place of replica i.
func (w *wallet) start(i int) {
	c := w.config
	c.Name = fmt.Sprint("process ", len(w.started)+1)
	w.replicas[i] = &replica{subprocess.Start(w.t, walletRole, c), c.Name}
	w.started = append(w.started, w.replicas[i])
	must.Get(w.replicas[i].WaitLine(waitTimeout, "running"))
}

func (w *wallet) startAll() {
	for i := range w.replicas {
		w.start(i)
	}
}

func (w *wallet) stopAll() {
	for _, r := range w.replicas {
		must.Succeed(w.t, r.Terminate())
	}
}

// send publishes n more bookings. change may alter each, or be nil.
func (w *wallet) send(n int, change func(*booking)) {
	w.t.Helper()
	var messages []*yekbar.Message
	for range n {
		number := len(w.sent) + 1
		b := booking{Number: number, Account: number * number / 7 % walletAccounts, Cents: number%200 - 90}
		if change != nil {
			change(&b)
		}
		w.sent = append(w.sent, b)
		messages = append(messages, &yekbar.Message{ID: fmt.Sprint(number), Topic: w.sub.subject, OrderingKey: fmt.Sprint(b.Account), Payload: must.Get(json.Marshal(b))})
	}

	// The first message waits out an election. Another try for the others could change their order.
	publisher := w.sub.publisher(w.t)
	eventually(w.t, "publishing", func() error { return publisher.Publish(w.t.Context(), messages[:1]) })
	must.Succeed(w.t, publisher.Publish(w.t.Context(), messages[1:]))
}

func (w *wallet) number(query string) (n int) {
	w.t.Helper()
	must.Succeed(w.t, w.pool.QueryRow(w.t.Context(), query).Scan(&n))
	return n
}

func (w *wallet) booked() int { return w.number("SELECT sum(bookings) FROM accounts") }

// awaitBooked waits until n bookings are made. Meanwhile it replaces the processes that are killed.
func (w *wallet) awaitBooked(n int) {
	w.t.Helper()
	w.await(fmt.Sprint(n, " bookings"), func() bool { return w.booked() >= n })
}

func (w *wallet) await(what string, done func() bool) {
	w.t.Helper()
	await.True(w.t, 3*time.Minute, what, func() bool {
		for i, r := range w.replicas {
			select {
			case <-r.Ended():
				if err := r.Err(); err == nil || !strings.Contains(err.Error(), "signal: killed") {
					w.t.Fatalf("%s has ended by itself: %v", r.name, err)
				}
				w.start(i)
			default:
			}
		}
		return done()
	})
}

// owner returns the replica that has made most of the last bookings. Others book only parked messages.
func (w *wallet) owner() *replica {
	w.t.Helper()
	var name string
	const query = "SELECT mode() WITHIN GROUP (ORDER BY process) FROM (SELECT process FROM ledger ORDER BY at DESC LIMIT 50) AS latest"
	must.Succeed(w.t, w.pool.QueryRow(w.t.Context(), query).Scan(&name))
	return w.started[slices.IndexFunc(w.started, func(r *replica) bool { return r.name == name })]
}

// late returns how many bookings were made after a later one of their account.
func (w *wallet) late() int {
	return w.number(`
		SELECT count(*) FROM (
			SELECT number, max(number) OVER (PARTITION BY account ORDER BY position) AS highest FROM ledger
		) AS booked WHERE number < highest`)
}

// checkBalances compares each account with the bookings that were sent.
func (w *wallet) checkBalances() {
	w.t.Helper()
	var cents, bookings [walletAccounts]int
	for _, b := range w.sent {
		if !b.Kills {
			cents[b.Account] += b.Cents
			bookings[b.Account]++
		}
	}

	for id := range walletAccounts {
		var hasCents, hasBookings int
		must.Succeed(w.t, w.pool.QueryRow(w.t.Context(), "SELECT cents, bookings FROM accounts WHERE id = $1", id).Scan(&hasCents, &hasBookings))
		if hasCents != cents[id] || hasBookings != bookings[id] {
			w.t.Errorf("account %d has %d cents from %d bookings, want %d from %d", id, hasCents, hasBookings, cents[id], bookings[id])
		}
	}
	if doubles := w.number("SELECT count(*) - count(DISTINCT number) FROM ledger"); doubles > 0 {
		w.t.Errorf("%d bookings were made twice", doubles)
	}
}
