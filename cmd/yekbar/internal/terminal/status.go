package terminal

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// status prints one consumer in detail, or all consumers as a table.
func (p *Printer) status(s operate.Status) {
	if alarm := s.RestoreAlarm; alarm != nil {
		p.Say("CLAIMS LOST: %s: %s\n→ %s\n", words.Safe(alarm.Consumer), alarm.Text, alarm.Mend)
	}
	p.losses(s.Losses)
	for _, still := range s.Standstills {
		p.Say("%s\n→ %s\n", still.Text, still.Mend)
	}
	if s.NoFigures != "" {
		defer p.Say("\nno rates, lag and health of workers: %s", words.Safe(s.NoFigures))
	}
	if s.Incomplete() {
		defer p.next("a + means at least; to count all:", operate.Run("status", s.Options.Consumer).With("--exact"))
	}
	switch {
	case s.Options.Consumer != "":
		p.consumer(s.Now.Time, s.Consumers[0], s.Options.Applied)
		return
	case len(s.Consumers) == 0:
		p.Say("no consumer yet: a worker registers its consumer when it starts")
	default:
		p.consumers(s.Now.Time, s.Consumers, s.Options.Applied)
	}
	if e := s.Effects; e != nil {
		oldest := ""
		if !e.OldestParked.IsZero() {
			oldest = " (the oldest for " + words.Age(s.Now.Time, e.OldestParked.Time) + plusIf(e.Sampled && e.Parked > operate.StatusSample) + ")"
		}
		p.Say("\neffects: %s unknown, %s failed, %s parked%s", words.Count(e.Unknown, e.MoreDead && e.Unknown >= operate.MostCounted),
			words.Count(e.Failed, e.MoreDead), words.Count(e.Parked, e.MoreParked), oldest)
		if e.Unknown+e.Failed > 0 {
			p.next("which ones need a person?", operate.Run("effects list"))
		}
	}
	if s.Outbox != nil {
		p.outboxLine(*s.Outbox)
	}
	p.relaysLine(s.Relays)
}

func plusIf(more bool) string {
	if more {
		return "+"
	}
	return ""
}

// consumers prints a table. The names come last, because they can be long.
func (p *Printer) consumers(now time.Time, all []*operate.Consumer, applied bool) {
	age := func(t operate.Time) string {
		if t.IsZero() {
			return "-"
		}
		return words.Age(now, t.Time) + " ago"
	}
	figures := slices.ContainsFunc(all, func(c *operate.Consumer) bool { return c.Figures != nil })
	rows := [][]string{{"PARKED", "OLDEST", "DEAD", "WORKER SEEN", "APPLIED", "WORKERS", "PER MIN", "LAG", "CONSUMER"}}
	for _, c := range all {
		name := words.Safe(c.Name) + figureNotes(c.Figures)
		if c.Paused != nil {
			name += "  PAUSED by " + words.Safe(c.Paused.By)
		}
		if c.SelfPaused != nil {
			name += "  PAUSED ITSELF: " + words.Safe(c.SelfPaused.Reason)
		}
		if c.ScaledToZero {
			name += "  scaled to zero"
		}
		if c.Stalled != nil {
			name += "  NO PROGRESS for " + words.Age(now, c.Stalled.Since.Time)
		}
		row := []string{words.Count(c.Parked, c.MoreParked), words.Age(now, c.OldestParked.Time) + plusIf(c.MayBeOlder()), words.Count(c.Dead, c.MoreDead), age(c.SeenAt), age(c.LastApplied)}
		rows = append(rows, slices.Concat(row, figureCells(c.Figures), []string{name}))
	}
	for i := range rows {
		if !figures {
			rows[i] = slices.Delete(rows[i], 5, 8)
		}
		if !applied {
			rows[i] = slices.Delete(rows[i], 4, 5)
		}
	}
	widths := make([]int, len(rows[0])-1)
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], len(row[i]))
		}
	}
	for _, row := range rows {
		line := ""
		for i, width := range widths {
			line += fmt.Sprintf("%*s  ", width, row[i])
		}
		p.Say("%s", strings.TrimRight(line+row[len(row)-1], " "))
	}
	for _, c := range all {
		if c.BehindDead > 0 {
			p.Say("%s: %s", words.Safe(c.Name), behindDead(c.Blocked))
		}
		if text := lastErrorOf(c); text != "" {
			p.Say("last error of %s: %s", words.Safe(c.Name), words.Safe(text))
		}
	}
}

// behindDead says how many messages wait behind a dead letter.
func behindDead(b operate.Blocked) string {
	waits := words.Form(b.BehindDead, "message waits", "messages wait")
	return words.Count(b.BehindDead, b.MoreBehindDead) + " " + waits + " behind a dead letter"
}

// lastErrorOf returns the error that keeps a consumer from advancing, or "".
func lastErrorOf(c *operate.Consumer) string {
	switch {
	case c.SelfPaused != nil:
		return c.SelfPaused.LastError
	case c.Stalled != nil:
		return c.Stalled.LastError
	}
	return ""
}

func (p *Printer) consumer(now time.Time, c *operate.Consumer, applied bool) {
	age := func(t operate.Time) string { return words.Age(now, t.Time) }
	var f fields
	f.add("consumer", c.Name)
	switch {
	case c.Paused == nil:
	case c.Paused.At.IsZero():
		f.addf("paused", "by %s: %s", c.Paused.By, c.Paused.Reason)
	default:
		f.addf("paused", "%s ago by %s: %s", age(c.Paused.At), c.Paused.By, c.Paused.Reason)
	}
	if c.SelfPaused != nil {
		f.addf("paused itself", "%s (reported %s ago). It tries one message at a time until one succeeds", c.SelfPaused.Reason, age(c.SelfPaused.ReportedAt))
	}
	if c.Stalled != nil {
		f.addf("no progress", "attempts fail, and none has succeeded for %s", age(c.Stalled.Since))
	}
	if text := lastErrorOf(c); text != "" {
		f.add("last error", text)
	}
	f.add("subscription", words.OrNone(c.Subscription))
	switch {
	case c.Figures != nil && c.Figures.Running > 0:
		f.addf("workers", "%d running; last sign of life %s ago", c.Figures.Running, age(c.Figures.Workers[0].SeenAt))
	case c.SeenAt.IsZero():
		f.add("workers", "none has run yet")
	case c.ScaledToZero:
		f.addf("workers", "scaled to zero; last sign of life %s ago", age(c.SeenAt))
	case c.Silent:
		f.addf("workers", "none seems to run: the last sign of life is %s old (%s)", age(c.SeenAt), words.Time(c.SeenAt.Time))
	default:
		f.addf("workers", "last sign of life %s ago", age(c.SeenAt))
	}
	f.addFigures(now, c.Figures)
	if !c.LastApplied.IsZero() {
		f.add("last applied", ago(now, c.LastApplied))
	} else if applied {
		f.add("last applied", "no message, by the claims that are kept")
	}
	f.add("parked", words.Count(c.Parked, c.MoreParked))
	if !c.OldestParked.IsZero() {
		oldest := ago(now, c.OldestParked)
		if c.MayBeOlder() {
			oldest += ", or earlier"
		}
		f.add("oldest parked", oldest)
	}
	f.add("dead", words.Count(c.Dead, c.MoreDead))
	if c.BehindDead > 0 {
		f.add("blocked", behindDead(c.Blocked))
	}
	var reasons []string
	for _, r := range slices.Sorted(maps.Keys(c.Reasons)) {
		reasons = append(reasons, r+" "+words.Count(c.Reasons[r], c.Sampled))
	}
	if len(reasons) > 0 {
		f.add("reasons", strings.Join(reasons, ", "))
	}
	if c.Watermark.IsZero() {
		f.add("claims", "none was deleted yet")
	} else {
		f.addf("claims", "kept since %s (%s)", words.Time(c.Watermark.Time), age(c.Watermark))
	}
	p.fields(f)
	switch {
	case c.SelfPaused != nil && c.Parked > 0, c.Stalled != nil:
		p.next("why do the messages fail?", operate.Run("parked list", c.Name))
	case c.Dead > 0 && c.Effect:
		p.next("which ones need a person?", operate.Run("effects list", c.Name))
	case c.Dead > 0:
		p.next("why did they die?", operate.Run("dead causes", c.Name))
	}
}
