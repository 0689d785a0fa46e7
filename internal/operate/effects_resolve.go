package operate

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// EffectsDone settles effects whose calls were made. A worker then makes the change
// that follows. answer is what the destination answered to the only effect; nil: a
// stored answer stays.
func (o *Operator) EffectsDone(ctx context.Context, c Choice, answer []byte, by yekbar.Actor) error {
	if answer != nil && len(c.IDs) != 1 {
		return &UsageError{"--answer is the answer to one effect: name its ID"}
	}
	s, err := o.effectOperator()
	if err != nil {
		return err
	}
	return o.resolve(ctx, change{
		action: "done", question: "settle as done", outcome: "done; a worker makes the change that follows, without a call", due: true,
		check: func(ctx context.Context, h *yekbar.HeldMessage, m *chosen) error {
			calls, err := o.findCalls(ctx, h.Consumer, h.MessageID)
			if answer == nil && calls[h.MessageID].Answer == nil {
				m.notes = append(m.notes, "no answer is stored, so the change that follows gets an empty one")
			}
			warnIfParked(h, m)
			return err
		},
		do: func(ctx context.Context, _ yekbar.OperatorStore, id string) error {
			return s.EffectDone(ctx, c.Consumer, id, answer, by)
		},
	}, c, by)
}

// AgainOptions say how calls are made again.
type AgainOptions struct {
	// NewKey uses a new idempotency key for each call.
	NewKey bool
	// EvenIfAnswered also repeats calls that the destination has answered.
	EvenIfAnswered bool
}

// EffectsAgain has workers make the calls of dead effects again.
func (o *Operator) EffectsAgain(ctx context.Context, c Choice, a AgainOptions, by yekbar.Actor) error {
	if c.All && (a.NewKey || a.EvenIfAnswered) {
		return &UsageError{"--new-key and --even-if-answered are for effects that you have looked at: name their IDs"}
	}
	s, err := o.effectOperator()
	if err != nil {
		return err
	}
	return o.resolve(ctx, change{
		action: "again", state: yekbar.StateDead, question: "repeat the calls of", outcome: "a worker makes the call again", due: true,
		check: func(ctx context.Context, h *yekbar.HeldMessage, m *chosen) error {
			calls, err := o.findCalls(ctx, h.Consumer, h.MessageID)
			if err != nil {
				return err
			}
			e := &heldEffect{h, calls[h.MessageID]}
			if e.calls.Answer != nil && !a.EvenIfAnswered {
				return &UsageError{o.answered(h.Consumer, h.MessageID) + ". To make the call again as well, add --even-if-answered"}
			}
			if e.calls.Unclear() == 0 {
				return nil
			}
			note := fmt.Sprintf("if an earlier call was made, and the destination has forgotten the key %s, it takes effect twice", e.key())
			if a.NewKey {
				note = "if an earlier call was made, it takes effect twice: the destination can't recognise the repetition by its new key"
			}
			m.notes, m.warning = append(m.notes, note), true
			return nil
		},
		checkOneOfAll: func(ctx context.Context, id string) error {
			calls, err := o.findCalls(ctx, c.Consumer, id)
			if err == nil && calls[id].Answer != nil {
				return &NotFoundError{o.answered(c.Consumer, id)}
			}
			return err
		},
		do: func(ctx context.Context, _ yekbar.OperatorStore, id string) error {
			key := ""
			if a.NewKey {
				key = newUUID()
			}
			return s.RepeatEffect(ctx, c.Consumer, id, key, by)
		},
	}, c, by)
}

// answered says that a call must not be made again, because it was answered.
func (o *Operator) answered(effect, id string) string {
	return fmt.Sprintf("the answer to effect %q of %q is stored, so its call was made. To make only the change that follows: %s",
		id, effect, o.command("effects", "resolve", effect, id, "--done", "--reason", "TEXT"))
}

// EffectsDrop gives up on effects. The audit log keeps copies.
func (o *Operator) EffectsDrop(ctx context.Context, c Choice, by yekbar.Actor) error {
	began, err := o.Now(ctx)
	if err != nil {
		return err
	}
	return o.resolve(ctx, change{
		action: "discard", outcome: "given up; a worker makes neither the call nor the change that follows",
		check: func(_ context.Context, h *yekbar.HeldMessage, m *chosen) error {
			warnIfParked(h, m)
			return nil
		},
		do: func(ctx context.Context, s yekbar.OperatorStore, id string) error {
			return s.Discard(ctx, c.Consumer, id, by)
		},
		printUndo: func(done []string) error { return o.printUndo(c.All, began, done, "dead", "restore", c.Consumer) },
	}, c, by)
}

// warnIfParked warns that a worker may be making the call of a parked effect.
func warnIfParked(h *yekbar.HeldMessage, m *chosen) {
	if h.State == yekbar.StateParked {
		m.notes, m.warning = append(m.notes, "it was parked: if a worker was just making its call, the call goes on"), true
	}
}

// resolve changes effects. All chooses the unknown ones.
func (o *Operator) resolve(ctx context.Context, ch change, c Choice, by yekbar.Actor) error {
	if _, err := o.effects(ctx, c.Consumer); err != nil {
		return err
	}
	if c.All {
		c.HeldAs, ch.state = yekbar.ReasonUnknown, yekbar.StateDead
	} else if c.Error != "" {
		return &UsageError{"--error requires --all"}
	}
	return o.changeEach(ctx, ch, c, by)
}

type restoredJSON struct {
	changedJSON
	DryRun  bool `json:"dry_run,omitempty"`
	Effects int  `json:"effects"`
}

// EffectsRestored records, after a restore of the database, that the calls of held
// effects may have been made.
func (o *Operator) EffectsRestored(ctx context.Context, effect string, dryRun bool, by yekbar.Actor) error {
	if err := by.Validate(); err != nil {
		return err
	}
	s, err := o.effectOperator()
	if err != nil {
		return err
	}
	all, err := o.effects(ctx, effect)
	if err != nil {
		return err
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	r := restoredJSON{changedJSON{Action: "restored", Consumer: effect, By: by.Name, Reason: by.Reason}, dryRun, 0}
	if c := all[0]; !c.Paused && now.Sub(c.SeenAt) <= aliveFor {
		r.Warnings = append(r.Warnings, "a worker seems to run, so it may have repeated calls already; see yekbar effects restored --help")
	}
	if dryRun {
		for e, err := range o.heldEffects(ctx, yekbar.HeldFilter{Consumer: effect}) {
			if err != nil {
				return err
			}
			if e.calls.Answer == nil && e.calls.Unclear() == 0 {
				r.Effects++
			}
		}
	} else if r.Effects, err = s.AssumeCalled(ctx, effect, by); err != nil {
		return err
	}
	if o.JSON {
		return o.printJSON(r)
	}
	for _, w := range r.Warnings {
		if err := o.warn("%s", w); err != nil {
			return err
		}
	}
	are := words.Form(r.Effects, "is now", "are now")
	if dryRun {
		are = "would be"
	}
	return o.say("%s: %s %s treated as %s been made", words.ShellQuote(effect), words.Plural(r.Effects, "effect", "effects"), are, words.Form(r.Effects, "a call that may have", "calls that may have"))
}

// newUUID returns a random UUID. Some destinations accept no other kind of key.
func newUUID() string {
	var b [16]byte
	rand.Read(b[:])
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80 // version 4, variant 1
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
