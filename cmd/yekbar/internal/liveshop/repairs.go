package liveshop

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// Tasks lists the failures with which the shop starts. chargesURL is the address of [Shop.Charges].
func Tasks(chargesURL string) string {
	return fmt.Sprintf(`  1. Failures: %d orders died of "no article". The articles have been imported
     since. Replay 10 as a trial, then the rest.
  2. Effects: one charge got no answer. Was the card charged? Look its key up
     at the payment provider, %s
  3. Failures: one order has "two" as its units. Correct its payload.`, lateOrders, chargesURL)
}

// A partial replay counts as over when no order was paid for replayPause.
const replayPause = 1500 * time.Millisecond

// repairs counts the orders of each task whose payment the shop has recorded.
type repairs struct{ late, unclear, text int }

func (s *Shop) readRepairs(ctx context.Context) (r repairs, err error) {
	err = s.db.QueryRowContext(ctx, `
		SELECT COUNT(*) FILTER (WHERE order_id < ?), COUNT(*) FILTER (WHERE order_id = ?), COUNT(*) FILTER (WHERE order_id = ?)
		FROM (SELECT DISTINCT order_id FROM journal WHERE order_id < ? AND step = ?)`,
		orderID(lateOrders), orderID(unclearOrder), orderID(textOrder), orderID(firstOrders), paid).Scan(&r.late, &r.unclear, &r.text)
	return r, err
}

// reportRepairs reports each repair, until all is repaired or ctx ends. It believes only
// the shop's journal and the provider's payments.
func (s *Shop) reportRepairs(ctx context.Context, say func(string)) error {
	var said, before repairs
	var changed time.Time
	for all := (repairs{lateOrders, 1, 1}); said != all && wait.For(ctx, 500*time.Millisecond); {
		now, err := s.readRepairs(ctx)
		if err != nil {
			return fmt.Errorf("look for repairs: %w", err)
		}
		if now != before {
			before, changed = now, time.Now()
		}
		running := now.late != said.late && now.late < lateOrders && time.Since(changed) < replayPause
		if now == said || running {
			continue
		}
		verdict, err := s.Verdict(ctx)
		if err != nil {
			return err
		}
		say(strings.Join(append(s.news(said, now), "   "+verdict), "\n"))
		said = now
		if said == all {
			say("All is repaired. The shop keeps running until Ctrl-C.")
		}
	}
	return nil
}

func (s *Shop) news(said, now repairs) (lines []string) {
	switch {
	case now.late == said.late:
	case now.late < lateOrders:
		lines = append(lines, fmt.Sprintf("1. The replay works: %d of %d orders have their stock and are paid.", now.late, lateOrders))
	default:
		lines = append(lines, fmt.Sprintf("1. Repaired: all %d orders have their stock and are paid.", lateOrders))
	}
	if id := orderID(unclearOrder); now.unclear > said.unclear && s.provider.callsFor(id) == 1 {
		lines = append(lines, "2. Repaired: the shop knows that "+id+" is paid, without a second call.")
	} else if now.unclear > said.unclear {
		lines = append(lines, "2. Repaired: "+id+" is paid. The first call had been made, and was repeated.")
	}
	if now.text > said.text {
		lines = append(lines, "3. Repaired: "+orderID(textOrder)+" has its stock and is paid.")
	}
	return lines
}

// Verdict says whether any step of an order has taken effect twice.
func (s *Shop) Verdict(ctx context.Context) (string, error) {
	var orders int
	var twice string
	err := s.db.QueryRowContext(ctx, `
		SELECT COUNT(DISTINCT order_id), COALESCE(group_concat(order_id || ' was ' || step || ' twice.', ' ') FILTER (WHERE n > 1), '')
		FROM (SELECT order_id, step, COUNT(*) AS n FROM journal GROUP BY order_id, step)`).Scan(&orders, &twice)
	if err != nil {
		return "", fmt.Errorf("read the shop's journal: %w", err)
	}
	for _, id := range s.provider.chargedTwice() {
		twice += " " + id + " was charged twice, with two keys."
	}
	if twice != "" {
		return strings.TrimSpace(twice), nil
	}
	return fmt.Sprintf("Nothing was taken or charged twice, in %d orders.", orders), nil
}
