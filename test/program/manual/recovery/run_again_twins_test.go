package recovery_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// This file has the wrong twins of TestRepairOfAWrongFee, which follow the page with one mistake each,
// and a rare course of the same incident.

func TestWrongRepairsAreNoticed(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, twin := range []struct {
		name      string
		mistake   func(*wrongFeeIncident)
		wrong     string // how one of the mistakes must begin
		booksFail bool   // whether the page's check against the bank must fail too
	}{
		{"a message is undone and run again", undoAndRunAgain, "balance of account-2", true},
		{"refused orders get the difference", refundRefusedOrders, "balance of " + emptyAccount, true},
		{"the list ends before the last booking", listTooEarly, "payments of order-46", true},
		{"only the consumer is paused", pauseOnlyTheConsumer, "payments of order-36", false},
		{"the rows are corrected without a refund", leaveOutTheRefunds, "payments of order-16", true},
	} {
		t.Run(twin.name, func(t *testing.T) {
			t.Parallel()
			i := newWrongFee(t, sizeOfThePage)
			twin.mistake(i)
			i.follow()

			mistakes := i.mistakes(i.orders)
			t.Logf("%s\n%s", strings.Join(mistakes, "\n"), i.unexplained)
			if !slices.ContainsFunc(mistakes, func(m string) bool { return strings.HasPrefix(m, twin.wrong+":") }) {
				t.Errorf("the test has not noticed the wrong %s", twin.wrong)
			}
			if twin.booksFail && i.passesTheCheck() {
				t.Error("the page's check has passed")
			}
		})
	}
}

// after lets the incident do something after one command of the page.
func (i *wrongFeeIncident) after(command string, do func()) {
	run := i.run
	i.run = func(begins string) string {
		printed := run(begins)
		if begins == command {
			do()
		}
		return printed
	}
}

// The fixed handler plans another amount, so the message dies. The customer keeps the balance and the payout.
func undoAndRunAgain(i *wrongFeeIncident) {
	i.after("yekbar resume wallet", func() {
		o := i.orders[16]
		i.Exec(fmt.Sprintf(`
			UPDATE accounts SET balance = balance + %d WHERE id = '%s';
			DELETE FROM withdrawals WHERE id = '%s'`, o.Cents, o.Account, o.Order))
		i.page.Must("yekbar claims forget wallet " + o.Order + " --reason 'undone by hand'")
		i.send([]order{o})
		i.AwaitNumber(deadLetters+` AND consumer_name = 'wallet'`, 1)
	})
}

// A list of the applied claims also has the refused orders.
func refundRefusedOrders(i *wrongFeeIncident) {
	i.after("yekbar resume wallet", func() {
		i.Exec(`UPDATE accounts SET balance = balance + (
			SELECT coalesce(sum(fee - cents / 100), 0)
			FROM yekbar.processed_messages JOIN withdrawals w ON w.id = message_id
			WHERE consumer_name = 'wallet' AND state = 'applied' AND status = 'refused' AND account = accounts.id)`)
	})
}

// The period ends when the bug is noticed, but wrong bookings go on until the consumer has stopped.
func listTooEarly(i *wrongFeeIncident) {
	i.after("yekbar pause payout", func() {
		now := strings.TrimSpace(i.page.Must(`psql "$DATABASE_URL" -Atc "SELECT now()"`))
		i.page.Replace("AND fee <> cents / 100", "AND fee <> cents / 100 AND booked_at < '"+now+"'")
	})
}

// The wrong payouts leave while the person reads on. The loop then corrects them, so the books are right.
func pauseOnlyTheConsumer(i *wrongFeeIncident) {
	i.after(`psql "$DATABASE_URL" -c "CREATE VIEW wrong_fees`, func() {
		i.page.Must("yekbar resume payout --reason 'as if it had never been paused'")
		i.awaitHeld(3) // two are unknown, and one is in flight
	})
}

func leaveOutTheRefunds(i *wrongFeeIncident) {
	i.after("yekbar resume wallet", func() {
		i.Exec(`UPDATE wrong_fees SET fee = right_fee WHERE status = 'paid' AND account <> 'account-1'`)
	})
}

// A worker that has not yet noticed the pause can begin a call after the payout was noted as unsent.
// Its row must not count as dropped, or the customer gets two payouts.
func TestAPayoutThatBeginsBeforeItsDropIsPaidOnce(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	i := newWrongFee(t, sizeOfThePage)
	var begun string
	i.after(`psql "$DATABASE_URL" -c "CREATE TABLE unsent`, func() {
		order := strings.TrimSpace(i.page.Must(`psql "$DATABASE_URL" -Atc "SELECT id FROM withdrawals
			WHERE id IN ('` + strings.Join(i.inFlight, "', '") + `') AND status = 'sending'"`))
		begun = i.payoutOf(order)
		i.Exec(fmt.Sprintf(`INSERT INTO unsent VALUES ('%s', '%s')`, begun, order))

		// An earlier drop was interrupted after one payout.
		i.page.Must("yekbar effects resolve payout " + i.payoutOf("order-36") + " --drop --reason 'wrong fee'")
	})
	i.after(`psql "$DATABASE_URL" -c "UPDATE wrong_fees`, func() {
		// The page says to repeat the drop, and then to undo it for the payout that it lists.
		drop, _, _ := strings.Cut(i.page.Block("console", "--drop"), "\n...")
		i.page.Must(strings.TrimPrefix(drop, "$ "))

		i.AwaitNumber(`SELECT count(*) FROM unsent JOIN withdrawals ON id = order_id WHERE status <> 'dropped'`, 1)
		i.page.Must("yekbar dead restore payout " + begun + " --reason 'its call had begun'")
	})
	i.follow()
	i.wantNoMistake()
	if strings.TrimSpace(i.leftOut) != begun {
		t.Errorf("the page's check of the drops has listed %q, want %s", i.leftOut, begun)
	}
}
