package operate

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// IsEffect reports whether the messages of a consumer are effects: calls to other
// systems that transactions have planned. Until its first worker has started, only
// the reasons of its messages show it.
func IsEffect(c yekbar.ConsumerStatus) bool {
	return c.Subscription == effect.Subscription || c.Reasons[yekbar.ReasonPlanned]+c.Reasons[yekbar.ReasonUnknown] > 0
}

// An effectState says in one word how far an effect is.
type effectState string

const (
	effectUnknown  effectState = "unknown"
	effectFailed   effectState = "failed"
	effectBegun    effectState = "begun"
	effectAnswered effectState = "answered"
	effectWaiting  effectState = "waiting"
)

// effectStates has all states, the most urgent first.
var effectStates = []effectState{effectUnknown, effectFailed, effectBegun, effectAnswered, effectWaiting}

var effectTexts = map[effectState]string{
	effectUnknown:  "the call may have been made; a person must find out",
	effectFailed:   "it was given up; a person must decide",
	effectBegun:    "a call has begun, and its outcome is not known yet",
	effectAnswered: "the call was made; the change that follows was not",
	effectWaiting:  "a worker will make the call",
}

// EffectStatesHelp lists the states of effects, for help texts.
func EffectStatesHelp() string {
	text := "States:\n"
	for _, s := range effectStates {
		text += fmt.Sprintf("\n    %-8s  %s", s, effectTexts[s])
	}
	return text
}

// A heldEffect is a parked or dead effect. Its calls are zero if none has begun.
type heldEffect struct {
	*yekbar.HeldMessage
	calls yekbar.EffectCalls
}

func (e *heldEffect) state() effectState {
	switch {
	case e.Reason == yekbar.ReasonUnknown:
		return effectUnknown
	case e.State == yekbar.StateDead:
		return effectFailed
	case e.calls.Answer != nil:
		return effectAnswered
	case e.calls.Unclear() > 0:
		return effectBegun
	}
	return effectWaiting
}

// text explains the state. For a failed effect, it says why it was given up.
func (e *heldEffect) text() string {
	switch s := e.state(); {
	case s == effectFailed && e.calls.Answer != nil:
		return "the call was made, but the change that follows failed"
	case s == effectFailed && e.calls.Unclear() > 0: // after a restore, or by an earlier release
		return effectTexts[effectUnknown]
	case s == effectFailed:
		return reasons[e.Reason]
	default:
		return effectTexts[s]
	}
}

// key returns the idempotency key of the next call.
func (e *heldEffect) key() string {
	if e.calls.Key != "" {
		return e.calls.Key
	}
	return e.Message.Header.Get("Idempotency-Key")
}

// effects returns all effects, or only the one with the given name.
func (o *Operator) effects(ctx context.Context, name string) ([]yekbar.ConsumerStatus, error) {
	s, err := o.store()
	if err != nil {
		return nil, err
	}
	all, err := s.Consumers(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(c yekbar.ConsumerStatus) bool { return !IsEffect(c) })
	if name == "" {
		return all, nil
	}
	c, err := named("effect", name, all)
	return []yekbar.ConsumerStatus{c}, err
}

// heldEffects reads effects, newest first. f must name the effect.
func (o *Operator) heldEffects(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*heldEffect, error] {
	return func(yield func(*heldEffect, error) bool) {
		s, err := o.store()
		if err != nil {
			yield(nil, err)
			return
		}
		f.Limit = choosePage
		for more := true; more; {
			var page []*yekbar.HeldMessage
			var ids []string
			for h, err := range s.Held(ctx, f) {
				if err != nil {
					yield(nil, err)
					return
				}
				page, ids = append(page, h), append(ids, h.MessageID)
				f.After = h.Position
			}
			calls, err := o.findCalls(ctx, f.Consumer, ids...)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, h := range page {
				if !yield(&heldEffect{h, calls[h.MessageID]}, nil) {
					return
				}
			}
			more = len(page) == choosePage
		}
	}
}

func (o *Operator) findCalls(ctx context.Context, name string, ids ...string) (map[string]yekbar.EffectCalls, error) {
	s, err := o.effectOperator()
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	return s.FindCalls(ctx, name, ids)
}

func (o *Operator) effectOperator() (yekbar.EffectOperator, error) {
	return find[yekbar.EffectOperator](o, "doesn't support effects")
}
