package terminal

import (
	"fmt"
	"maps"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// EffectStatesHelp lists the states of effects, for help texts.
func EffectStatesHelp() string {
	text := "States:\n"
	for _, s := range operate.EffectStates {
		text += fmt.Sprintf("\n    %-8s  %s", s, s.Text())
	}
	return text
}

func (p *Printer) effectList(l operate.EffectList) {
	f, left := l.Filter, maps.Clone(l.Counts)
	for _, e := range l.Effects {
		left[e.EffectState]--
		since := e.HeldAt
		if e.EffectState == operate.EffectBegun {
			since = e.BegunAt
		}
		p.title(e.Held, f.Effect)
		p.detail("", fmt.Sprintf("%s for %s: %s", e.EffectState, words.Age(l.Now, since.Time), e.Text))
		p.detail("", words.Plural(e.Calls, "call", "calls")+", "+words.Plural(e.Attempts, "failed attempt", "failed attempts")+dueAndKey(l.Now, e.Held))
		p.lastError(e.LastError)
	}
	switch {
	case len(l.Effects) > 0:
		p.next("what to do about the first:", operate.Run("effects show", l.Effects[0].Consumer, l.Effects[0].MessageID))
	case f.All || f.State != "" || f.Error+f.Cause != "":
		p.Say("no such effects")
	default:
		p.Say("no effect needs a person")
	}
	for _, r := range l.Rates {
		if r.PausedUntil.IsZero() {
			p.Say("%q is at its rate limit of %.4g a second", r.Effect, r.Rate)
		} else {
			p.Say("%q waits for another %s: its destination has asked for a pause", r.Effect, words.Age(r.PausedUntil.Time, l.Now))
		}
	}
	list := func(s operate.EffectState) operate.Command {
		return operate.Run("effects list", f.Effect).Set("--state", string(s)).Set("--error", f.Error).Set("--cause", f.Cause)
	}
	if l.Next > 0 {
		p.Say("next: %s", p.line(list(f.State).Page(f.Limit, l.Next)))
		return
	}
	for _, s := range operate.EffectStates {
		if left[s] > 0 {
			p.Say("not listed: %d %s: %s", left[s], s, p.line(list(s)))
		}
	}
}

// Effect prints an effect. If raw or answer is not "", the payload or the stored answer
// goes to this file; see writeFile.
func (p *Printer) Effect(e *operate.EffectDetails, raw, answer string) error {
	if answer != "" && !e.Answered {
		return operate.NotFound("no answer to effect %q of %q is stored", e.MessageID, e.Consumer)
	}
	if done, err := p.writeFile("--raw", raw, e.Payload); done || err != nil {
		return err
	}
	if done, err := p.writeFile("--answer", answer, e.Answer); done || err != nil || p.Object(e) {
		return err
	}
	var f fields
	f.add("effect", e.Consumer)
	f.add("message", e.MessageID)
	f.addf("state", "%s: %s", e.EffectState, e.Text)
	f.addHeld(e.Details)
	switch {
	case e.Restored && !e.Answered:
		f.add("calls", "one may have been made at any time before the restore")
	case e.Calls == 0:
		f.add("calls", "none has begun")
	case e.Answered:
		f.addf("calls", "%d begun, and answered", e.Calls)
	case e.UnclearCalls == 0:
		f.addf("calls", "%d begun; none of them took effect", e.Calls)
	default:
		f.addf("calls", "%d begun; %d of them may have taken effect", e.Calls, e.UnclearCalls)
	}
	if !e.Restored && !e.BegunAt.IsZero() && !e.BegunAt.Equal(e.CalledAt.Time) {
		f.add("first call", ago(e.Now, e.BegunAt)) // without those that certainly did nothing
	}
	if !e.Restored && !e.CalledAt.IsZero() {
		f.add("last call", ago(e.Now, e.CalledAt))
	}
	f.add("key", words.OrNone(e.Key))
	if !e.Answered {
		f.add("answer", "none is stored")
	}
	f.addf("attempts", "%d failed", e.Attempts)
	f.addErrors(e.Attempts, e.ShortErrors)
	f.addMessage(e.Message)
	p.fields(f)
	p.sentences("order", e.OrderNotes...)
	p.effectAdvice(e)
	if e.Answered {
		p.payload("answer", e.Answer, answer, "--answer FILE")
	}
	p.payload("payload", e.Payload, raw, "--raw FILE")
	return nil
}

// effectAdvice prints what a person can do next.
func (p *Printer) effectAdvice(e *operate.EffectDetails) {
	resolve := func(name, flag string) {
		p.step(name, operate.Run("effects resolve", e.Consumer, e.MessageID).With(flag).WithReason())
	}
	switch e.Advice {
	case operate.AdviceFinish:
		p.sentences("next", "repair what made the change fail. Then have a worker make the change, without a call:")
		resolve("", "--done")
	case operate.AdviceFindOut:
		how := "for example by its idempotency key"
		if e.Restored {
			how = "by customer: its idempotency key and its order number may have changed"
		}
		p.sentences("next", "ask the destination whether the call was made, "+how+". Then:")
		resolve("it was made", "--done")
		p.field("", "(add --answer FILE if the change that follows needs the answer)")
		resolve("it was not", "--again")
	case operate.AdviceRepeat:
		p.sentences("next", "repair the cause. Then have a worker make the call again:")
		resolve("", "--again")
		p.field("", "(add --new-key if the destination repeats its refusal of the old key)")
	case operate.AdviceWait:
		p.sentences("next", "nothing: a worker makes the call again with the same key, asks the destination, or leaves it to you as unknown. If you know that the call was made:")
		resolve("", "--done")
		return
	default:
		p.step("do it now", operate.Run("parked now", e.Consumer, e.MessageID).WithReason())
	}
	resolve("give it up", "--drop")
}
