package operate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// dryRunText prints the messages that a dry run chose.
func (o *Operator) dryRunText(r *changesJSON, messages []chosen) error {
	r.Chosen = []string{}
	for _, m := range messages {
		r.Chosen = append(r.Chosen, m.id)
	}
	if o.JSON {
		return o.printJSON(r)
	}
	errs := []error{o.notDoneText(r), o.leftOutText(r)}
	for _, m := range messages {
		errs = append(errs, o.say("%s  %s", words.ShellQuote(m.id), m.reason))
		if m.lastError != "" {
			errs = append(errs, o.say("    %s", o.cut(innermostFirst(m.lastError), 4)))
		}
		for _, n := range m.notes {
			errs = append(errs, o.say("    %s", words.Safe(n)))
		}
	}
	return errors.Join(append(errs, o.dryRunEnd(r.Action, len(messages)))...)
}

func (o *Operator) dryRunEnd(action string, n int) error {
	return o.say("%s would change %s; nothing was changed", action, words.Plural(n, "message", "messages"))
}

func (o *Operator) notDoneText(r *changesJSON) error {
	var errs []error
	for _, n := range r.NotDone {
		errs = append(errs, o.note("not done: %s", words.Safe(n.Error)))
	}
	return errors.Join(errs...)
}

func (o *Operator) leftOutText(r *changesJSON) error {
	var errs []error
	for _, reason := range sortedKeys(r.LeftOut) {
		why, list := "may have taken effect already", []string{"dead", "list", r.Consumer, "--held-as", reason}
		switch {
		case reason == yekbar.ReasonUnknown:
			list = []string{"effects", "list", r.Consumer}
		case !yekbar.MayRepeat(reason):
			why = "can't be applied as they are"
		}
		errs = append(errs, o.warn("left out: %s held as %s, which %s. Look at each: %s",
			words.Plural(r.LeftOut[reason], "message", "messages"), reason, why, o.command(list...)))
	}
	return errors.Join(errs...)
}

// changesText prints what a command has changed.
func (o *Operator) changesText(ctx context.Context, r *changesJSON, c Choice, ch change, consumer yekbar.ConsumerStatus) error {
	if o.JSON {
		return o.printJSON(r)
	}
	errs := []error{o.notDoneText(r), o.leftOutText(r)}
	for _, m := range r.Order {
		for _, n := range m.Notes {
			kind := "note"
			if m.Warning {
				kind = "warning"
			}
			errs = append(errs, o.note("%s: %s: %s", kind, words.ShellQuote(m.MessageID), words.Safe(n)))
		}
	}
	next := ""
	if ch.due && len(r.Done) > 0 {
		now, err := o.Now(ctx)
		errs = append(errs, err)
		next = whenHandled(now, consumer)
	}
	if c.All {
		if r.Action == "replay" && r.hasKeys {
			errs = append(errs, o.warn("some of them have an ordering key, and later messages of it may have been applied already; claims don't store the key"))
		}
		errs = append(errs, o.say("%s: %s", r.Action, words.Plural(len(r.Done), "message", "messages")))
	} else {
		for _, id := range r.Done {
			errs = append(errs, o.say("%s: %s", words.ShellQuote(id), ch.outcome))
		}
	}
	if next != "" {
		errs = append(errs, o.say("%s", next))
	}
	if ch.printUndo != nil && len(r.Done) > 0 {
		errs = append(errs, ch.printUndo(r.Done))
	}
	return errors.Join(errs...)
}

// whenHandled says when a worker handles messages that are due.
func whenHandled(now time.Time, c yekbar.ConsumerStatus) string {
	switch {
	case c.Paused:
		return "the consumer is paused: its messages wait until yekbar resume"
	case SelfPaused(now, c):
		return "the consumer has paused itself, because every message fails: it tries one message at a time"
	case c.SeenAt.IsZero():
		return "no worker of this consumer has run yet: the first one handles the messages that are due"
	case now.Sub(c.SeenAt) > aliveFor:
		return fmt.Sprintf("no worker seems to run (the last sign of life is %s old): the next one handles the messages that are due", words.Age(now, c.SeenAt))
	}
	return "workers handle the messages that are due within seconds"
}
