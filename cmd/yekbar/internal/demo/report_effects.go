package demo

import (
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/failpoint"
)

// An EffectsReport is the part of a Report that only --effects has. It compares
// what the payment provider and the mail server have counted with the database.
type EffectsReport struct {
	Calls, Repeated, Mishaps int // of the payment provider

	Charges         int64 // counted by the provider
	ChargesRecorded int64 // in the database
	Declined        int64 // cards, by the database

	Receipts         int64    // counted by the mail server
	ReceiptsRecorded int64    // in the database
	Unclear          []string // orders whose receipt may have been sent, by the database
	UnclearSent      int64    // of these, the ones that the mail server has got

	Wrong map[effectProblem][]string // orders
	List  []string                   // the commands that list the unclear receipts
}

// An effectProblem is a way in which the effects of an order can be wrong.
type effectProblem string

const (
	chargedTwice effectProblem = "charged_twice"
	notCharged   effectProblem = "not_charged" // nor was the card declined
	mailedTwice  effectProblem = "mailed_twice"
	notMailed    effectProblem = "not_mailed" // although the card was charged, and the database says that all is clear
	misrecorded  effectProblem = "misrecorded"
)

// effectProblems has the text for each problem, for one order and for more.
var effectProblems = []struct {
	effectProblem
	one, many string
}{
	{chargedTwice, "order was charged more than once", "orders were charged more than once"},
	{notCharged, "order was never charged", "orders were never charged"},
	{mailedTwice, "order has more than one receipt", "orders have more than one receipt"},
	{notMailed, "order has no receipt", "orders have no receipt"},
	{misrecorded, "order has other effects than the database says", "orders have other effects than the database says"},
}

// compareEffects looks at the effects of each order.
func compareEffects(l *ledger, b *stubBooks, f *effectsFound) *EffectsReport {
	r := &EffectsReport{
		Calls: b.Calls, Repeated: b.Repeated, Mishaps: b.Mishaps, Charges: sum(b.Charges),
		ChargesRecorded: countStatus(f.payments, paid), Declined: countStatus(f.payments, declined),
		ReceiptsRecorded: countStatus(f.receipts, sent), Wrong: map[effectProblem][]string{},
	}
	for _, ids := range b.Mails {
		r.Receipts += int64(len(ids))
	}
	for invoice := range l.orders {
		charges, mails, unclear := b.Charges[invoice], len(b.Mails[invoice]), f.unclear[invoice]
		payments, receipts := []string{paid}, []string{sent}
		if charges == 0 {
			payments, receipts = []string{declined}, nil
		}
		if unclear {
			receipts = nil
			r.Unclear = append(r.Unclear, invoice)
			r.UnclearSent += int64(mails)
		}
		for problem, is := range map[effectProblem]bool{
			chargedTwice: charges > 1,
			notCharged:   charges+b.Declined[invoice] == 0,
			mailedTwice:  mails > 1,
			notMailed:    charges > 0 && mails == 0 && !unclear,
			misrecorded:  !slices.Equal(f.payments[invoice], payments) || !slices.Equal(f.receipts[invoice], receipts) || (charges == 0 && mails > 0),
		} {
			if is {
				r.Wrong[problem] = append(r.Wrong[problem], invoice)
			}
		}
	}
	slices.Sort(r.Unclear)
	for _, orders := range r.Wrong {
		slices.Sort(orders)
	}
	return r
}

func countStatus(all map[string][]string, status string) int64 {
	var n int64
	for _, statuses := range all {
		for _, s := range statuses {
			if s == status {
				n++
			}
		}
	}
	return n
}

// wrong says how the effects differ from the orders.
func (e *EffectsReport) wrong() []string {
	var wrong []string
	for _, p := range effectProblems {
		if orders := e.Wrong[p.effectProblem]; len(orders) > 0 {
			wrong = append(wrong, fmt.Sprintf("%s (%s)", plural(int64(len(orders)), p.one, p.many), some(orders)))
		}
	}
	return wrong
}

// some names the first orders of a list.
func some(orders []string) string {
	const most = 3
	if len(orders) > most {
		return strings.Join(orders[:most], ", ") + ", …"
	}
	return strings.Join(orders, ", ")
}

// rows writes what has happened to the effects.
func (e *EffectsReport) rows(row func(what string, n int64, format string, args ...any)) {
	row("charge calls", int64(e.Calls), "%s of them repeated with the same key", group(int64(e.Repeated)))
	row("mishaps", int64(e.Mishaps), "lost and late answers, errors, refusals, cut connections")
	row("declined cards", e.Declined, "an answer, not an error; these orders get no receipt")
	row("unclear receipts", int64(len(e.Unclear)), "perhaps sent; not repeated, but left to a person")
}

// stepRows writes how many workers were killed at each step of an order.
func stepRows(row func(what string, n int64, format string, args ...any), kills map[failpoint.Point]int) {
	row("kills (SIGKILL)", sum(kills), "at these steps of an order:")
	row("  before COMMIT", int64(kills[failpoint.BeforeCommit]), "that takes the stock and plans the charge")
	row("  after COMMIT", int64(kills[failpoint.AfterCommit]), "the same, right after it")
	for _, s := range steps {
		row("  "+string(s), int64(kills[s.of(chargesName)]+kills[s.of(receiptsName)]), "%s", s.explain())
	}
	if n := kills[anywhere]; n > 0 {
		row("  anywhere", int64(n), "when no order was left")
	}
}

// resultRows writes the totals.
func (e *EffectsReport) resultRows(row func(what string, n int64, format string, args ...any)) {
	row("cards charged", e.Charges, "by the payment provider; %s by the database", group(e.ChargesRecorded))
	row("receipts sent", e.Receipts, "by the mail server; %s by the database, and %s of the unclear", group(e.ReceiptsRecorded), group(e.UnclearSent))
}

// notes says what a person has to do.
func (e *EffectsReport) notes() []string {
	if len(e.Unclear) == 0 {
		return nil
	}
	notes := []string{fmt.Sprintf("%s been sent (%s), which a person must find out. To list them:",
		plural(int64(len(e.Unclear)), "receipt may have", "receipts may have"), some(e.Unclear))}
	for _, command := range e.List {
		notes = append(notes, "    "+command)
	}
	return notes
}

// effectsJSON is the part of WriteJSON that only a run with effects has.
type effectsJSON struct {
	Calls            int                   `json:"charge_calls"`
	Repeated         int                   `json:"charge_calls_repeated"`
	Mishaps          int                   `json:"mishaps"`
	Charges          int64                 `json:"charges"`
	ChargesRecorded  int64                 `json:"charges_recorded"`
	Declined         int64                 `json:"declined"`
	Receipts         int64                 `json:"receipts"`
	ReceiptsRecorded int64                 `json:"receipts_recorded"`
	Unclear          []string              `json:"unclear"`
	UnclearSent      int64                 `json:"unclear_sent"`
	Wrong            map[effectProblem]int `json:"wrong"`
	Kills            map[string]int        `json:"kills"`
}

func (r *Report) effectsJSON() *effectsJSON {
	e := r.Effects
	if e == nil {
		return nil
	}
	wrong, kills := map[effectProblem]int{}, map[string]int{}
	for p, orders := range e.Wrong {
		wrong[p] = len(orders)
	}
	for p, n := range r.Kills {
		kills[string(p)] = n
	}
	return &effectsJSON{
		e.Calls, e.Repeated, e.Mishaps, e.Charges, e.ChargesRecorded, e.Declined,
		e.Receipts, e.ReceiptsRecorded, append([]string{}, e.Unclear...), e.UnclearSent, wrong, kills,
	}
}
