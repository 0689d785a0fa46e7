package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// slowEffect is how long after its first unclear call an effect needs a look, even
// though a worker still takes care of it.
const slowEffect = 5 * time.Minute

// An EffectFilter selects effects. Without State and All, these are the ones that a
// person should look at.
type EffectFilter struct {
	Effect string      // "": all
	State  EffectState // "": see All
	All    bool        // effects in every state
	Error  string      // text of the last error, see matches; "": any
	After  int64       // with State: the position at which the previous page ended
	Limit  int
}

func (f EffectFilter) check() error {
	switch {
	case f.State != "" && !slices.Contains(EffectStates, f.State):
		return Refused("--state is %q; the states are %s", f.State, words.Quoted(EffectStates))
	case f.State != "" && f.All:
		return Refused("--state and --all exclude each other")
	case f.State == "" && f.After > 0:
		return Refused("--after requires --state")
	}
	return nil
}

// selects reports whether the effect is listed.
func (f EffectFilter) selects(e *heldEffect, now time.Time) bool {
	return f.All || f.State != "" || e.State == yekbar.StateDead || !e.calls.BegunAt.IsZero() && now.Sub(e.calls.BegunAt) > slowEffect
}

// held returns the state of the messages that the filter selects; "": any.
func (f EffectFilter) held() yekbar.State {
	switch f.State {
	case "":
		return ""
	case EffectUnknown, EffectFailed:
		return yekbar.StateDead
	}
	return yekbar.StateParked
}

// An EffectList is a page of effects, the most urgent first.
type EffectList struct {
	Effects []Effect `json:"effects"`
	// Counts has all effects that match the filter, also those that are not listed.
	Counts map[EffectState]int `json:"counts"`
	Next   int64               `json:"next_after,omitempty"` // only with EffectFilter.State; 0: this is the last page
	Filter EffectFilter        `json:"-"`
	Now    time.Time           `json:"-"`
}

// An Effect is a parked or dead effect, without its payload.
type Effect struct {
	Held
	Progress
}

// Effects lists effects.
func (o *Operator) Effects(ctx context.Context, f EffectFilter) (list EffectList, err error) {
	list = EffectList{Effects: []Effect{}, Counts: map[EffectState]int{}, Filter: f}
	if err := cmp.Or(checkPage(f.After, f.Limit), f.check()); err != nil {
		return list, err
	}
	if list.Now, err = o.Now(ctx); err != nil {
		return list, err
	}
	effects, err := o.effects(ctx, f.Effect)
	if err != nil {
		return list, err
	}
	for _, c := range effects {
		kept := map[EffectState]int{} // of this effect: the newest, which are read first
		for e, err := range o.heldEffects(ctx, yekbar.HeldFilter{Consumer: c.Name, State: f.held(), After: f.After}) {
			if err != nil {
				return list, err
			}
			s := e.state()
			if f.State != "" && f.State != s || !matches(lastError(e.HeldMessage), f.Error) {
				continue
			}
			list.Counts[s]++
			if kept[s] < f.Limit && f.selects(e, list.Now) {
				kept[s]++
				list.Effects = append(list.Effects, Effect{newHeld(e.HeldMessage), e.progress()})
			}
		}
	}
	slices.SortFunc(list.Effects, func(a, b Effect) int {
		return cmp.Or(slices.Index(EffectStates, a.EffectState)-slices.Index(EffectStates, b.EffectState), cmp.Compare(b.Position, a.Position))
	})
	list.Effects = list.Effects[:min(len(list.Effects), f.Limit)]
	if n := len(list.Effects); f.State != "" && n < list.Counts[f.State] {
		list.Next = list.Effects[n-1].Position
	}
	return list, nil
}

// EffectDetails is a whole effect.
type EffectDetails struct {
	*Details
	Progress
	Key    string `json:"key"` // the idempotency key of the next call
	Answer Bytes  `json:"answer"`
}

// ShowEffect returns an effect. If it is neither parked nor dead, the error says what
// became of it.
func (o *Operator) ShowEffect(ctx context.Context, effect, messageID string, with Related) (*EffectDetails, error) {
	if _, err := o.effects(ctx, effect); err != nil {
		return nil, err
	}
	h, err := o.held(ctx, "", effect, messageID)
	if err != nil {
		return nil, err
	}
	e, err := o.withCalls(ctx, h)
	if err != nil {
		return nil, err
	}
	d, err := o.details(ctx, h, with)
	if err != nil {
		return nil, err
	}
	d.Advice = e.advise()
	return &EffectDetails{d, e.progress(), e.key(), e.calls.Answer}, nil
}
