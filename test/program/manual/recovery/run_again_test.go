package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A size says how many orders each part of the incident has. Four more have calls without an answer.
type size struct {
	before  int // the bug
	paid    int // with the wrong fee
	waiting int // when the payouts are paused
	late    int // booked between the two pauses
	live    int // booked during the repair
}

var sizeOfThePage = size{before: 10, paid: 20, waiting: 10, late: 10, live: 20}

// These are the IDs of two effects on the page.
const (
	unknownButPaid   = "36ad078b-d21b-859d-80a3-be4d05d6d4b6"
	unknownAndUnpaid = "9e8425c6-fd53-84ab-8611-f6cbfbdb5be8"
)

func TestRepairOfAWrongFee(t *testing.T) {
	t.Parallel()
	i := newWrongFee(t, sizeOfThePage)
	i.run = i.page.Run
	i.follow()
	i.wantNoMistake()
}

// Of these 20,000 orders, about 3,000 have a wrong fee and a payout.
func TestRepairOfAWrongFeeInManyOrders(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	i := newWrongFee(t, size{before: 14_256, paid: 3_240, waiting: 400, late: 100, live: 2_000})
	i.follow()
	i.wantNoMistake()
}

// A wrongFeeIncident is the incident of docs/runbooks/run-again.md. Each step of the page is a method.
type wrongFeeIncident struct {
	*wallet
	page *manual.Page
	run  func(begins string) string // runs the page's next command
	size size

	orders      []order
	inFlight    []string // the orders whose call runs at the pause
	stop        func()
	leftOut     string // the output of the page's check of the drops
	unexplained string // the output of the page's last check
}

func newWrongFee(t *testing.T, s size) *wrongFeeIncident {
	page := manual.Open(t, "docs/runbooks/run-again.md")
	i := &wrongFeeIncident{wallet: newWallet(t, page), page: page, run: page.RunUnchecked, size: s}
	i.Exec(fmt.Sprintf(`
		INSERT INTO deposits SELECT 'account-' || n, %d FROM generate_series(0, %d) AS n;
		INSERT INTO accounts SELECT account, cents FROM deposits;
		INSERT INTO accounts VALUES ('%s', 0)`, deposited, accounts-1, emptyAccount))
	return i
}

func (i *wrongFeeIncident) follow() {
	i.bookWrongly()
	i.pause()
	i.findWrongRows()
	i.dropWaitingPayouts()
	i.deployFix()
	i.repairBesideLiveOrders()
	i.resolveUnknownPayouts()
	i.check()
}

// sortedPauses has the lines of a log about pauses, sorted by consumer. Workers log them in any order.
type sortedPauses struct{ log *manual.Output }

func (s sortedPauses) String() string {
	pauses := regexp.MustCompile(`WARN the consumer was paused .*`).FindAllString(s.log.String(), -1)
	slices.Sort(pauses)
	return strings.Join(pauses, "\n")
}

func onePercent(cents int64) int64 { return cents / 100 }

// bookWrongly leaves wrong payouts that are paid, declined, unknown, in flight and waiting.
func (i *wrongFeeIncident) bookWrongly() {
	var bug atomic.Bool
	i.stop = i.deploy(func(cents int64) int64 {
		if bug.Load() {
			return wrongFee
		}
		return onePercent(cents)
	})
	i.book(i.size.before, withRightFee)
	i.awaitHeld(0)

	nowIs(i.t, i.page, i.Shop, "2027-01-01 09:00Z")
	bug.Store(true)
	i.book(i.size.paid, paidWithWrongFee)
	paid := i.bookSpecial(paysAndTimesOut)
	unpaid := i.bookSpecial(timesOut)
	i.awaitHeld(2)
	i.AwaitNumber(deadLetters, 2)
	i.page.Replace(unknownButPaid, i.payoutOf(paid))
	i.page.Replace(unknownAndUnpaid, i.payoutOf(unpaid))

	// While the bank holds these calls, the worker has no room for another.
	for range callsAtOnce {
		i.inFlight = append(i.inFlight, i.bookSpecial(paysWhenReleased))
	}
	await.True(i.t, time.Minute, "the bank holds the calls", func() bool { return len(i.bank.held) == callsAtOnce })
	i.book(i.size.waiting, stillWaiting)
}

func (i *wrongFeeIncident) pause() {
	i.run("yekbar pause payout")
	i.book(i.size.late, stillWaiting)
	i.run("yekbar pause wallet")
	i.page.Shows("paused", sortedPauses{i.Log})

	// One call ends, so now only the pause keeps the waiting payouts back. The other stays in flight.
	i.bank.release <- struct{}{}
	i.AwaitNumber(`SELECT count(*) FROM withdrawals WHERE id IN ('`+strings.Join(i.inFlight, "', '")+`') AND status = 'paid'`, 1)
}

func (i *wrongFeeIncident) findWrongRows() {
	i.run(`psql "$DATABASE_URL" -c "CREATE VIEW wrong_fees`)
}

func (i *wrongFeeIncident) dropWaitingPayouts() {
	i.run(`psql "$DATABASE_URL" -c "CREATE TABLE unsent`)
	i.run(`psql "$DATABASE_URL" -Atc "SELECT effect_id`)
	i.run(`psql "$DATABASE_URL" -c "UPDATE wrong_fees`)
	i.leftOut = i.run(`psql "$DATABASE_URL" -Atc "SELECT effect_id`)
}

func (i *wrongFeeIncident) deployFix() {
	close(i.bank.release)
	i.AwaitNumber(`SELECT count(*) FROM yekbar.effect_calls WHERE calls > undone AND answer IS NULL`, 2)
	i.stop()
	i.stop = i.deploy(onePercent)
	i.run("yekbar resume payout")
	i.run("yekbar resume wallet")
}

// repairBesideLiveOrders interrupts the repair in the middle of a transaction. Two more runs then
// meet at the same row.
func (i *wrongFeeIncident) repairBesideLiveOrders() {
	ctx := i.t.Context()
	awaitWaiting := func(runs int) {
		i.AwaitNumber(`SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%fee%'`, runs)
	}

	// The trigger stops the repair of one order after it has planned the refund.
	gate := must.Get(pgx.Connect(ctx, i.Database))
	i.t.Cleanup(func() { must.Succeed(i.t, gate.Close(context.Background())) })
	must.Get(gate.Exec(ctx, `
		SELECT pg_advisory_lock(1);
		CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS
			'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
		CREATE TRIGGER gate BEFORE UPDATE OF fee ON withdrawals FOR EACH ROW
			WHEN (NEW.id = '`+i.inFlight[0]+`') EXECUTE FUNCTION gate()`))

	var runs sync.WaitGroup
	i.t.Cleanup(runs.Wait)
	start := func(ctx context.Context, want error) {
		r := i.newRepair()
		runs.Go(func() {
			if err := r.all(ctx); !errors.Is(err, want) {
				i.t.Errorf("the repair has ended with %v, want %v", err, want)
			}
		})
	}

	i.send(i.add(i.size.live/2, withRightFee))
	interrupted, interrupt := context.WithCancel(ctx)
	defer interrupt()
	start(interrupted, context.Canceled)
	awaitWaiting(1)
	interrupt()
	runs.Wait()
	awaitWaiting(0)

	start(ctx, nil)
	start(ctx, nil)
	awaitWaiting(2)
	i.send(i.add(i.size.live/2, withRightFee))
	must.Get(gate.Exec(ctx, `SELECT pg_advisory_unlock(1)`))
	runs.Wait()
}

func (i *wrongFeeIncident) resolveUnknownPayouts() {
	i.awaitBooked()
	i.awaitHeld(2)
	i.run("psql")
	i.run("echo")
	i.run("yekbar effects resolve payout " + unknownButPaid)
	i.run("yekbar effects resolve payout " + unknownAndUnpaid)
	i.awaitHeld(0)

	must.Succeed(i.t, i.newRepair().all(i.t.Context()))
}

func (i *wrongFeeIncident) check() {
	// Late copies of wrongly booked orders must still be duplicates.
	i.send(i.orders[i.size.before : i.size.before+10])
	i.book(1, withRightFee)
	i.awaitHeld(0)
	i.AwaitNumber(`SELECT count(*) FROM yekbar.outbox_messages`, 0)

	var csv strings.Builder
	for _, p := range i.bank.statement() {
		fmt.Fprintf(&csv, "%s,%s,%d\n", p.Order, p.Account, p.Cents)
	}
	must.Succeed(i.t, os.WriteFile(filepath.Join(i.page.Dir, "bank.csv"), []byte(csv.String()), 0o600))

	i.run(`psql "$DATABASE_URL" -Atc "SELECT count(*) FROM wrong_fees`)
	i.run(`psql "$DATABASE_URL" -Atc "SELECT count(*) FROM yekbar.held_messages`)
	i.run("yekbar effects list")
	i.run(`psql "$DATABASE_URL" -c "CREATE TABLE bank_payments`)
	i.unexplained = i.run("psql")
	i.stop()
}

func (i *wrongFeeIncident) wantNoMistake() {
	i.t.Helper()
	if mistakes := i.mistakes(i.orders); len(mistakes) > 0 {
		i.t.Errorf("%d mistakes, the first are:\n%s", len(mistakes), strings.Join(mistakes[:min(len(mistakes), 20)], "\n"))
	}
	if !i.passesTheCheck() {
		i.t.Errorf("the page's check has printed\n%s", i.unexplained)
	}
}

func (i *wrongFeeIncident) passesTheCheck() bool { return strings.Contains(i.unexplained, "(0 rows)") }

// add makes further orders, and doesn't send them.
func (i *wrongFeeIncident) add(count int, p period) []order {
	first := len(i.orders)
	for n := range count {
		i.orders = append(i.orders, newOrder(first+n, p))
	}
	for _, o := range i.orders[first:] {
		i.bank.expect(o.Order, o.responses)
	}
	return i.orders[first:]
}

// book sends further orders, and waits until the wallet has booked or refused them. It sends only a
// thousand at a time, so that each wait is short.
func (i *wrongFeeIncident) book(count int, p period) {
	for ; count > 0; count -= 1000 {
		i.send(i.add(min(count, 1000), p))
		i.awaitBooked()
		if count > 1000 {
			i.awaitHeld(0)
		}
	}
}

// bookSpecial books an order whose wrong payout gets no answer in time, and returns its ID.
func (i *wrongFeeIncident) bookSpecial(r response) string {
	id := fmt.Sprintf("order-%d", len(i.orders))
	o := order{Payout{id, "account-1", 10_000}, paidWithWrongFee, []response{r}}
	i.orders = append(i.orders, o)
	i.bank.expect(id, o.responses)
	i.send([]order{o})
	i.awaitBooked()
	return id
}

func (i *wrongFeeIncident) send(orders []order) {
	for chunk := range slices.Chunk(orders, 100) {
		var messages []*yekbar.Message
		for _, o := range chunk {
			m := &yekbar.Message{Topic: "orders", ID: o.Order}
			must.Succeed(i.t, m.SetJSON(o.Payout))
			messages = append(messages, m)
		}
		i.Publish(messages...)
	}
}

func (i *wrongFeeIncident) awaitBooked() {
	i.t.Helper()
	i.AwaitNumber(`SELECT count(*) FROM yekbar.processed_messages WHERE consumer_name = 'wallet'`, len(i.orders))
}

// awaitHeld waits until this many payouts and refunds are left.
func (i *wrongFeeIncident) awaitHeld(effects int) {
	i.t.Helper()
	i.AwaitNumber(`SELECT count(*) FROM yekbar.held_messages WHERE consumer_name <> 'wallet'`, effects)
}

// payoutOf returns the ID of an order's unfinished payout.
func (i *wrongFeeIncident) payoutOf(order string) string {
	var id string
	const query = `SELECT message_id FROM yekbar.held_messages WHERE convert_from(payload, 'UTF8')::json->>'order' = $1`
	must.Succeed(i.t, i.Pool.QueryRow(i.t.Context(), query, order).Scan(&id))
	return id
}
