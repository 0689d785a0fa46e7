package doctor

import (
	"cmp"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// silentAfter is how long after its workers' last sign of life a consumer counts as
// stopped. A running worker gives a sign of life every minute.
const silentAfter = 3 * time.Minute

// consumers checks which consumers have running workers.
func (e *examination) consumers() {
	o, err := operate.New(e.Store)
	if err != nil { // it is no OperatorStore
		e.skipped("consumers", "", "the store doesn't list its consumers")
		return
	}
	all, counted, now, err := o.Consumers(e.ctx, operate.StatusOptions{Exact: e.Exact})
	if err != nil {
		e.unreadable("consumers", err)
		return
	}
	stored := e.remembered()
	atZero, _ := o.ScaledToZero(e.ctx, now, counted) // without an answer, the workers count as missing
	for i, c := range all {
		counted[i].ScaledToZero = atZero[c.Name]
		if now.Sub(c.SeenAt) <= silentAfter && c.Subscription != "" {
			e.running = append(e.running, c.Name)
		}
		if c.Paused && e.Broker != nil && e.Broker.Consumer == c.Name {
			e.pausedFor = now.Sub(c.PausedAt)
		}
		if o.IsRemoved(e.ctx, counted[i], now) {
			e.ok("consumers", "%s was removed on purpose", c.Name)
			continue
		}
		if counted[i].Effect {
			e.effects = append(e.effects, c.Name)
			e.effect(c, counted[i], now)
		} else {
			s := stored[c.Name]
			e.consumer(c, counted[i], s.OnlySQL(), now)
		}
	}
	e.progress(o, counted)
}

// progress reports messages that fail again and again under healthy workers. It ignores errors:
// the check of the workers reports missing figures, and a large backlog may take too long to search.
func (e *examination) progress(o *operate.Operator, all []*operate.Consumer) {
	var recent *operate.Activity
	if slices.ContainsFunc(all, (*operate.Consumer).Retries) {
		recent, _ = e.activity(o, operate.StallSpan)
	}
	for _, c := range all {
		see := "yekbar parked list " + words.ShellQuote(c.Name)
		if unfit, _ := o.Unfit(e.ctx, c); unfit != "" {
			e.add("consumers", Warning, "correct the handler or the database, and they go on by themselves; see "+see,
				"%s: messages wait: %s", c.Name, storedError(unfit))
		} else if recent != nil && recent.Stall(c) != nil {
			last, _ := o.LastError(e.ctx, c.Name)
			e.add("consumers", Warning, "remove the cause; see "+see, "%s makes no progress: %s", c.Name, storedError(cmp.Or(last, "its attempts fail")))
		}
	}
}

func (e *examination) consumer(c yekbar.ConsumerStatus, counted *operate.Consumer, onlySQL bool, now time.Time) {
	name := words.ShellQuote(c.Name)
	switch {
	case c.Paused:
		e.add("consumers", Warning, operate.HowToResume(c, counted.AwaitsRecovery), "%s: paused by %s: %s", c.Name, c.PausedBy.Name, c.PausedBy.Reason)
	case operate.SelfPaused(now, c):
		e.add("consumers", Problem, "remove the cause, and it goes on by itself. The errors are in the workers' log, and in yekbar parked list "+name,
			"%s has paused itself: %s", c.Name, c.SelfPauseReason)
		return
	case c.SeenAt.IsZero() && onlySQL && c.Watermark.IsZero():
		e.ok("consumers", "%s claims from SQL, and keeps all claims so far; only yekbar prune deletes them", c.Name)
	case c.SeenAt.IsZero() && onlySQL:
		e.ok("consumers", "%s claims from SQL; yekbar prune has reached %s", c.Name, words.Time(c.Watermark))
	case c.SeenAt.IsZero():
		e.ok("consumers", "%s: no worker has run yet", c.Name)
	}
	if c.SeenAt.IsZero() {
		return
	}
	age := max(0, now.Sub(c.SeenAt)).Round(time.Second)
	if counted.ScaledToZero {
		e.ok("consumers", "%s is scaled to zero, and no work in the database is overdue; its last worker ran %v ago", c.Name, age)
		return
	}
	mend := "start its workers, or find out why they stopped. If it was removed on purpose, run " + operate.ConfirmRemoval(c.Name).Line("")
	e.judge(age > silentAfter, "consumers", Warning, mend, "%s: a worker gave the last sign of life %v ago", c.Name, age)
}
