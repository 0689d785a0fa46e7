package recovery_test

import (
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// This file says what must become of the wallet's orders. It calculates that from the orders alone,
// without the wallet's tables or the repair's code.

const (
	accounts     = 7
	deposited    = 1_000_000_000 // cents, in each account but emptyAccount
	emptyAccount = "empty"
	wrongFee     = 300
)

// A period says when an order is booked.
type period int

const (
	withRightFee     period = iota // before the bug, or after the fix
	paidWithWrongFee               // its call begins before the pause
	stillWaiting                   // it has the wrong fee, and no call before the pause
)

// An order is a withdrawal, with what happens to it.
type order struct {
	Payout
	period    period
	responses []response // of the bank
}

// newOrder returns the nth order. Any ten orders in a row have all cases.
func newOrder(n int, p period) order {
	o := order{period: p}
	o.Order = fmt.Sprintf("order-%d", n)
	o.Account = fmt.Sprintf("account-%d", n%accounts)
	o.Cents = int64(5_000 + n%97*101) // the wrong fee is too high

	switch n % 10 {
	case 0:
		o.Account = emptyAccount
	case 1:
		o.responses = []response{declines}
	case 2:
		o.responses = []response{pays, declines} // declines a refund
	case 3:
		o.Cents = 100 * wrongFee // the wrong fee happens to be right
	case 4, 5:
		o.Cents += 50_000 // the wrong fee is too low
	}
	return o
}

// An outcome is the right result of one order.
type outcome struct {
	taken    int64 // from the account
	payments []int64
	messages []string
}

func (o order) outcome() outcome {
	without := func(topic string) string {
		return fmt.Sprintf(`withdrawal.%s for %s {"order":%q}`, topic, o.Account, o.Order)
	}
	with := func(topic string, fee int64) string {
		return fmt.Sprintf(`withdrawal.%s for %s {"fee":%d,"order":%q}`, topic, o.Account, fee, o.Order)
	}
	if o.Account == emptyAccount {
		return outcome{messages: []string{without("refused")}}
	}

	fee := o.Cents / 100
	booked := fee
	if o.period != withRightFee {
		booked = wrongFee
	}
	declinedCall := slices.Index(o.responses, declines)

	// The bank never hears of a wrong fee whose payout was still waiting.
	firstPayment := o.Cents - booked
	if o.period == stillWaiting {
		firstPayment = o.Cents - fee
	}

	right := outcome{messages: []string{with("booked", booked)}}
	declinedBeforeRepair := declinedCall == 0 && o.period == paidWithWrongFee
	if booked != fee && !declinedBeforeRepair {
		right.messages = append(right.messages, with("corrected", fee))
	}
	if declinedCall == 0 {
		right.messages = append(right.messages, without("declined"))
		return right
	}

	right.payments = []int64{firstPayment}
	if missing := o.Cents - fee - firstPayment; missing > 0 && declinedCall != 1 {
		right.payments = append(right.payments, missing)
	}

	// In the end, the account has lost the payments to the customer, and the right fee.
	right.taken = fee
	for _, cents := range right.payments {
		right.taken += cents
	}
	return right
}

// mistakes compares every payment, every published message and every balance with the right one.
func (w *wallet) mistakes(orders []order) []string {
	var found []string
	compare := func(what string, got, want any) {
		if fmt.Sprint(got) != fmt.Sprint(want) {
			found = append(found, fmt.Sprintf("%s: got %v, want %v", what, got, want))
		}
	}

	payments := map[[2]string][]int64{}
	for _, p := range w.bank.statement() {
		to := [2]string{p.Order, p.Account}
		payments[to] = append(payments[to], p.Cents)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	taken := map[string]int64{}
	for _, o := range orders {
		right := o.outcome()
		to := [2]string{o.Order, o.Account}
		compare("payments of "+o.Order, payments[to], right.payments)
		compare("messages of "+o.Order, w.published[o.Order], right.messages)
		taken[o.Account] += right.taken
		delete(payments, to)
	}
	compare("payments without an order", len(payments), 0)
	compare("orders with messages", len(w.published), len(orders))

	var account string
	var balance int64
	rows := must.Get(w.Pool.Query(w.t.Context(), `SELECT id, balance FROM accounts`))
	must.Get(pgx.ForEachRow(rows, []any{&account, &balance}, func() error {
		want := deposited - taken[account]
		if account == emptyAccount {
			want = 0
		}
		compare("balance of "+account, balance, want)
		return nil
	}))
	return found
}
