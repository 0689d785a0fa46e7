package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

type effectShowJSON struct {
	showJSON
	callsJSON
	Key    string     `json:"key"`
	Answer *bytesJSON `json:"answer"`
}

// ShowEffect prints an effect. If raw or answer is not "", the payload or the stored
// answer goes to this file, as in Show.
func (o *Operator) ShowEffect(ctx context.Context, effect, messageID, raw, answer string) error {
	e, err := o.findEffect(ctx, effect, messageID)
	if err != nil {
		return err
	}
	if answer != "" && e.calls.Answer == nil {
		return notFound("no answer to effect %q of %q is stored", messageID, effect)
	}
	for _, file := range []struct {
		flag, name string
		content    []byte
	}{{"--raw", raw, e.Message.Payload}, {"--answer", answer, e.calls.Answer}} {
		if done, err := o.writeFile(file.flag, file.name, file.content); done || err != nil {
			return err
		}
	}
	notes, _, err := o.orderNotes(ctx, e.HeldMessage)
	switch {
	case err != nil:
		return err
	case o.JSON:
		return o.printJSON(effectShowJSON{newShowJSON(e.HeldMessage, notes), newCallsJSON(e), e.key(), newBytesJSON(e.calls.Answer)})
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	errs := []error{o.effectFields(now, e)}
	for _, n := range notes {
		errs = append(errs, o.field("order", Wrap(n, 14)))
	}
	errs = append(errs, o.effectSteps(e))
	if e.calls.Answer != nil {
		errs = append(errs, o.payload("answer", e.calls.Answer, answer, "--answer FILE"))
	}
	return errors.Join(append(errs, o.payload("payload", e.Message.Payload, raw, "--raw FILE"))...)
}

// findEffect returns an effect. If it is neither parked nor dead, the error says what
// became of it.
func (o *Operator) findEffect(ctx context.Context, effect, messageID string) (*heldEffect, error) {
	if _, err := o.effects(ctx, effect); err != nil {
		return nil, err
	}
	for e, err := range o.heldEffects(ctx, yekbar.HeldFilter{Consumer: effect, MessageID: messageID}) {
		return e, err
	}
	return nil, o.notHeld(ctx, "", effect, messageID)
}

func (o *Operator) effectFields(now time.Time, e *heldEffect) error {
	at := func(t time.Time) string { return fmt.Sprintf("%s (%s ago)", words.Time(t), words.Age(now, t)) }
	f := &fields{}
	f.add("effect", e.Consumer)
	f.add("message", e.MessageID)
	f.addf("state", "%s: %s", e.state(), e.text())
	f.addf("since", "%s, position %d", at(e.At), e.Position)
	if e.State == yekbar.StateParked {
		f.addf("due", "%s (%s)", words.Time(e.Due), dueText(now, e.Due))
	}
	c := e.calls
	switch {
	case c.Calls == 0:
		f.add("calls", "none has begun")
	case c.Answer != nil:
		f.addf("calls", "%d begun, and answered", c.Calls)
	case c.Unclear() == 0:
		f.addf("calls", "%d begun; none of them took effect", c.Calls)
	default:
		f.addf("calls", "%d begun; %d of them may have taken effect", c.Calls, c.Unclear())
	}
	if !c.BegunAt.IsZero() && !c.BegunAt.Equal(c.CalledAt) {
		f.add("first call", at(c.BegunAt)) // without those that certainly did nothing
	}
	if !c.CalledAt.IsZero() {
		f.add("last call", at(c.CalledAt))
	}
	f.add("key", words.OrNone(e.key()))
	if c.Answer == nil {
		f.add("answer", "none is stored")
	}
	f.addf("attempts", "%d failed", e.Attempts)
	f.addErrors(e.Attempts, errorsOf(e.HeldMessage))
	f.addMessage(&e.Message)
	return f.write(o.Out)
}

// effectSteps prints what a person can do next.
func (o *Operator) effectSteps(e *heldEffect) error {
	command := func(parts ...string) string { return o.command(append(parts, "--reason", "TEXT")...) }
	resolve := func(flag string) string { return command("effects", "resolve", e.Consumer, e.MessageID, flag) }
	next := func(text string) error { return o.field("next", Wrap(text, 14)) }
	drop := func() error { return o.field("give it up", resolve("--drop")) }
	switch s := e.state(); {
	case e.State == yekbar.StateDead && e.calls.Answer != nil:
		return errors.Join(next("repair what made the change fail. Then have a worker make the change, without a call:"),
			o.field("", resolve("--done")), drop())
	case s == effectUnknown, s == effectFailed && e.calls.Unclear() > 0:
		return errors.Join(next("ask the destination whether the call was made, for example by its key. Then:"),
			o.field("it was made", resolve("--done")),
			o.field("", "(add --answer FILE if the change that follows needs the answer)"),
			o.field("it was not", resolve("--again")), drop())
	case s == effectFailed:
		return errors.Join(next("repair the cause. Then have a worker make the call again:"),
			o.field("", resolve("--again")),
			o.field("", "(add --new-key if the destination repeats its refusal of the old key)"), drop())
	case s == effectBegun:
		return errors.Join(next("nothing: a worker makes the call again with the same key, asks the destination, or leaves it to you as unknown. If you know that the call was made:"),
			o.field("", resolve("--done")))
	}
	return errors.Join(o.field("do it now", command("parked", "now", e.Consumer, e.MessageID)), drop())
}
