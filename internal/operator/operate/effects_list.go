package operate

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lists"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/words"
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
	Error  string      // text of the last error, see errortext.Matches; "": any
	Cause  string      // see errortext.ID; "": any
	After  int64       // with State: the position at which the previous page ended
	Limit  int
	// Bounded limits the cost: counts stop early, see EffectList.More. The effects then
	// have only their last error, and neither Topic nor PayloadBytes.
	Bounded bool
	// Names has the names of all effects, if the caller knows them from a Summary.
	Names []string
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
func (f EffectFilter) selects(e *HeldEffect, now time.Time) bool {
	if f.All || f.State != "" {
		return true
	}

	isSlow := !e.calls.BegunAt.IsZero() && now.Sub(e.calls.BegunAt) > slowEffect
	return e.State == yekbar.StateDead || isSlow
}

// A bounded search ends when it has found mostEffects, or has read mostEffectsRead.
const (
	mostEffects     = 1000
	mostEffectsRead = 10_000
)

// An effectSearch says among which held messages the effects in some states are.
type effectSearch struct {
	states []EffectState
	held   yekbar.State
	reason string // "": any
	called bool   // see storage.HeadFilter
}

// searches returns the searches for the states of the filter. With one search for all
// states, thousands of waiting effects would hide an older one that needs a person.
func (f EffectFilter) searches() (all []effectSearch) {
	for _, s := range []effectSearch{
		{[]EffectState{EffectUnknown}, yekbar.StateDead, yekbar.ReasonUnknown, false},
		{[]EffectState{EffectFailed}, yekbar.StateDead, "", false},
		{[]EffectState{EffectBegun, EffectAnswered}, yekbar.StateParked, "", true},
		{[]EffectState{EffectWaiting}, yekbar.StateParked, "", false},
	} {
		if slices.Contains(s.states, f.State) {
			s.states = []EffectState{f.State}
		} else if f.State != "" {
			continue
		}
		all = append(all, s)
	}
	return all
}

// An EffectList is a page of effects, the most urgent first.
type EffectList struct {
	Effects []Effect `json:"effects"`
	// Counts has all effects that match the filter, also those that are not listed.
	Counts map[EffectState]int `json:"counts"`
	Rates  []RateWait          `json:"rate_limits,omitempty"`
	// More has the states whose counts have stopped early; see EffectFilter.Bounded.
	More   map[EffectState]bool `json:"-"`
	Next   int64                `json:"next_after,omitempty"` // only with EffectFilter.State; 0: this is the last page
	Filter EffectFilter         `json:"-"`
	Now    time.Time            `json:"-"`
}

// An Effect is a parked or dead effect, without its payload.
type Effect struct {
	Held
	Progress
}

// Effects lists effects.
func (o *Operator) Effects(ctx context.Context, f EffectFilter) (list EffectList, err error) {
	list = EffectList{Effects: []Effect{}, Counts: map[EffectState]int{}, More: map[EffectState]bool{}, Filter: f}
	if err := cmp.Or(checkPage(f.After, f.Limit), f.check()); err != nil {
		return list, err
	}
	list.Now, err = o.Now(ctx)
	if err != nil {
		return list, err
	}

	names := f.Names
	if f.Effect != "" || names == nil {
		effects, err := o.KnownEffects(ctx, f.Effect)
		if err != nil {
			return list, err
		}
		names = lists.Map(effects, func(c yekbar.ConsumerStatus) string { return c.Name })
	}

	for _, name := range names {
		for _, search := range f.searches() {
			if err := o.searchEffects(ctx, name, search, &list); err != nil {
				return list, err
			}
		}
	}

	// The most urgent state comes first, and within a state the newest effect.
	slices.SortFunc(list.Effects, func(a, b Effect) int {
		byUrgency := slices.Index(EffectStates, a.EffectState) - slices.Index(EffectStates, b.EffectState)
		return cmp.Or(byUrgency, cmp.Compare(b.Position, a.Position))
	})
	listed := min(len(list.Effects), f.Limit)
	list.Effects = list.Effects[:listed]

	// Only a list of one state is in the order of positions, so only such a list has pages.
	if f.State != "" && listed > 0 {
		hasMore := listed < list.Counts[f.State] || list.More[f.State]
		if hasMore {
			list.Next = list.Effects[listed-1].Position
		}
	}

	list.Rates, err = o.rateWaits(ctx, names)
	return list, err
}

// searchEffects adds what a search finds among the messages of one effect to a list.
func (o *Operator) searchEffects(ctx context.Context, effect string, search effectSearch, list *EffectList) error {
	f := list.Filter
	heads := storage.HeadFilter{
		HeldFilter: yekbar.HeldFilter{Consumer: effect, State: search.held, Reason: search.reason, After: f.After},
		Called:     search.called,
		Brief:      f.Bounded,
	}

	var read, found int
	kept := map[EffectState]int{}
	for e, err := range o.HeldEffects(ctx, heads) {
		if err != nil {
			return err
		}

		read++
		reachedBound := read > mostEffectsRead || found >= max(mostEffects, f.Limit)
		if f.Bounded && reachedBound {
			for _, state := range search.states {
				list.More[state] = true
			}
			break
		}

		state := e.state()
		text := lastError(&e.HeldMessage)
		matches := slices.Contains(search.states, state) && errortext.Matches(text, f.Error) && errortext.HasCause(text, f.Cause)
		if !matches {
			continue
		}
		found++
		list.Counts[state]++

		// The newest effects are read first. Those beyond a page of each state are only counted.
		if kept[state] < f.Limit && f.selects(e, list.Now) {
			kept[state]++
			list.Effects = append(list.Effects, Effect{newHeld(e.Head), e.progress()})
		}
	}
	return nil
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
	if _, err := o.KnownEffects(ctx, effect); err != nil {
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
