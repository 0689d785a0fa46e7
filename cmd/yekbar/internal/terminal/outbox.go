package terminal

import (
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

func (p *Printer) outboxList(l operate.OutboxList) {
	f := l.Filter
	if len(l.Messages) == 0 {
		p.Say("%s messages%s", strings.TrimSpace("no "+f.State), afterPosition(f.After))
	}
	for _, m := range l.Messages {
		p.Say("%d  %s", m.Position, words.ShellQuote(m.ClaimID))
		p.detail("", fmt.Sprintf("%s, added %s ago, %s, topic %s%s", outboxState(l.Now, m), words.Age(l.Now, m.AddedAt.Time),
			words.Plural(m.Attempts, "failed attempt", "failed attempts"), words.Safe(m.Topic), andKey(m.OrderingKey)))
		p.lastError(m.LastError)
	}
	if l.Next > 0 {
		p.next("next:", operate.Run("outbox list").Set("--topic", f.Topic).Set("--key", f.Key).Set("--state", f.State).Page(f.Limit, l.Next))
	}
}

func outboxState(now time.Time, m operate.Outgoing) string {
	switch {
	case m.State != outboxtable.Waiting:
		return string(m.State)
	case m.Held && m.DueAt.IsZero():
		return "waiting for a person's decision on an earlier message of its ordering key"
	case m.Held && m.Attempts == 0: // the failed message, for which the others wait, has Held too
		return "waiting for an earlier message of its ordering key, " + due(now, m.DueAt)
	case m.DueAt.After(now):
		return "waiting, " + due(now, m.DueAt)
	}
	return "waiting"
}

// Outgoing prints a message of the outbox. raw has the same meaning as in Message.
func (p *Printer) Outgoing(d *operate.OutgoingDetails, raw string) error {
	if done, err := p.writeFile("--raw", raw, d.Payload); done || err != nil || p.Object(d) {
		return err
	}
	var f fields
	f.addf("position", "%d", d.Position)
	f.add("state", outboxState(d.Now, d.Outgoing))
	f.add("added", ago(d.Now, d.AddedAt))
	if !d.SentAt.IsZero() {
		f.add("sent", ago(d.Now, d.SentAt))
	}
	f.addf("attempts", "%d failed", d.Attempts)
	f.addErrors(d.Attempts, d.StoredErrors)
	f.addMessage(d.Message)
	p.fields(f)
	if d.State != outboxtable.Sent {
		p.step("send now", operate.Run("outbox retry", fmt.Sprint(d.Position)).WithReason())
	}
	p.payload("payload", d.Payload, raw, "--raw FILE")
	return nil
}

func (p *Printer) outboxStats(s operate.OutboxStats) {
	var f fields
	f.addf("waiting", "%d", s.Waiting)
	if s.Oldest > 0 {
		f.add("oldest", words.Duration(time.Duration(s.Oldest)))
	}
	f.addf("blocked keys", "%d", s.HeldKeys)
	if s.Retrying > 0 {
		f.addf("retrying", "%d", s.Retrying)
	}
	f.addf("scheduled", "%d", s.Scheduled)
	f.addf("dead", "%d", s.Dead)
	f.addf("relays", "%d", s.Relays)
	p.fields(f)
	p.outboxAdvice(s)
}

func (p *Printer) outboxMove(m operate.Move) {
	if m.DryRun {
		p.Say("the relay that was first refused at %s would be admitted; the reason was: %s", words.Time(m.RefusedAt.Time), words.Safe(m.Why))
		return
	}
	p.Say("The move is confirmed. Start the refused relay again. Running relays with other destinations stop publishing at their next lease.")
}

// outboxLine prints the outbox's line of the status.
func (p *Printer) outboxLine(s operate.OutboxStats) {
	waiting := words.Count(s.Waiting, s.MoreWaiting) + " waiting"
	if oldest := time.Duration(s.Oldest); oldest >= time.Second {
		waiting += " (the oldest for " + words.Duration(oldest) + ")"
	}
	if s.Retrying > 0 {
		waiting += ", " + words.Count(s.Retrying, s.MoreRetrying) + " retrying"
	}
	p.Say("\noutbox: %s, %s scheduled, %s dead, %s %s blocked; %s", waiting, words.Count(s.Scheduled, s.MoreScheduled), words.Count(s.Dead, s.MoreDead),
		words.Count(s.HeldKeys, s.MoreHeldKeys), words.Form(s.HeldKeys, "ordering key", "ordering keys"), words.Plural(s.Relays, "relay", "relays"))
	p.outboxAdvice(s)
}

func (p *Printer) outboxAdvice(s operate.OutboxStats) {
	if s.Stuck() {
		p.warn("no relay runs, so nothing is sent: run yekbar relay --to URL, or outbox.Relay in one of your programs")
	}
	if s.BehindDead > 0 {
		p.Say("outbox: %s", behindDead(s.Blocked))
	}
	if s.Retrying > 0 {
		p.next("why do they fail?", operate.Run("outbox list").Set("--state", "scheduled"))
	}
	if s.Dead > 0 {
		p.next("why did they die?", operate.Run("outbox list").Set("--state", "dead"))
	}
}
