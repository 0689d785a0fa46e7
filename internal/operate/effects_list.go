package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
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
	Effect string // "": all
	State  string // one of effectStates
	All    bool   // effects in every state
	Error  string // text of the last error, see matches; "": any
	After  int64  // with State: the position at which the previous page ended
	Limit  int
}

func (f EffectFilter) check() error {
	switch {
	case f.State != "" && !slices.Contains(effectStates, effectState(f.State)):
		return &UsageError{fmt.Sprintf("--state is %q; the states are %s", f.State, words.Quoted(effectStates))}
	case f.State != "" && f.All:
		return &UsageError{"--state and --all exclude each other"}
	case f.State == "" && f.After > 0:
		return &UsageError{"--after requires --state"}
	}
	return nil
}

// selects reports whether the effect is to be listed.
func (f EffectFilter) selects(e *heldEffect, now time.Time) bool {
	return f.All || f.State != "" || e.State == yekbar.StateDead || !e.calls.BegunAt.IsZero() && now.Sub(e.calls.BegunAt) > slowEffect
}

// held returns the state of the messages that the filter selects; "": any.
func (f EffectFilter) held() yekbar.State {
	switch effectState(f.State) {
	case "":
		return ""
	case effectUnknown, effectFailed:
		return yekbar.StateDead
	}
	return yekbar.StateParked
}

// words returns the command that lists the effects in a state.
func (f EffectFilter) words(s effectState) []string {
	parts := []string{"effects", "list"}
	if f.Effect != "" {
		parts = append(parts, f.Effect)
	}
	parts = append(parts, "--state", string(s))
	if f.Error != "" {
		parts = append(parts, "--error", f.Error)
	}
	return parts
}

// An effectList has the effects to print, the most urgent first.
type effectList struct {
	effects []*heldEffect
	counts  map[effectState]int // all effects that match the filter, also those that are not listed
	next    int64               // with EffectFilter.State: where the next page begins; 0: there is none
}

type effectListJSON struct {
	Effects []effectJSON        `json:"effects"`
	Counts  map[effectState]int `json:"counts"`
	Next    int64               `json:"next_after,omitempty"`
}

type effectJSON struct {
	heldJSON
	callsJSON
}

type callsJSON struct {
	EffectState  effectState `json:"effect_state"`
	Calls        int         `json:"calls"`
	UnclearCalls int         `json:"unclear_calls"`
	BegunAt      *time.Time  `json:"first_unclear_call_at"`
	CalledAt     *time.Time  `json:"last_call_at"`
	Answered     bool        `json:"answered"`
}

func newCallsJSON(e *heldEffect) callsJSON {
	c := e.calls
	return callsJSON{e.state(), c.Calls, c.Unclear(), timeJSON(c.BegunAt), timeJSON(c.CalledAt), c.Answer != nil}
}

// EffectsList lists effects, the most urgent first.
func (o *Operator) EffectsList(ctx context.Context, f EffectFilter) error {
	if err := f.check(); err != nil {
		return err
	}
	now, err := o.Now(ctx)
	if err != nil {
		return err
	}
	list, err := o.listEffects(ctx, f, now)
	switch {
	case err != nil:
		return err
	case o.JSON:
		j := effectListJSON{[]effectJSON{}, list.counts, list.next}
		for _, e := range list.effects {
			j.Effects = append(j.Effects, effectJSON{newHeldJSON(e.HeldMessage), newCallsJSON(e)})
		}
		return o.printJSON(j)
	}
	return o.effectListText(f, now, list)
}

func (o *Operator) listEffects(ctx context.Context, f EffectFilter, now time.Time) (effectList, error) {
	list := effectList{counts: map[effectState]int{}}
	effects, err := o.effects(ctx, f.Effect)
	if err != nil {
		return list, err
	}
	found := map[effectState][]*heldEffect{}
	for _, c := range effects {
		kept := map[effectState]int{} // of this effect: the newest, which are read first
		for e, err := range o.heldEffects(ctx, yekbar.HeldFilter{Consumer: c.Name, State: f.held(), After: f.After}) {
			if err != nil {
				return list, err
			}
			s := e.state()
			if f.State != "" && f.State != string(s) || !matches(lastError(e.HeldMessage), f.Error) {
				continue
			}
			list.counts[s]++
			if kept[s] < f.Limit && f.selects(e, now) {
				kept[s]++
				found[s] = append(found[s], e)
			}
		}
	}
	for _, s := range effectStates {
		slices.SortFunc(found[s], func(a, b *heldEffect) int { return cmp.Compare(b.Position, a.Position) })
		list.effects = append(list.effects, found[s]...)
	}
	list.effects = list.effects[:min(len(list.effects), f.Limit)]
	if n := len(list.effects); f.State != "" && n < list.counts[effectState(f.State)] {
		list.next = list.effects[n-1].Position
	}
	return list, nil
}

func (o *Operator) effectListText(f EffectFilter, now time.Time, list effectList) error {
	var errs []error
	if len(list.effects) == 0 {
		none := "no effect needs a person"
		if f.All || f.State != "" || f.Error != "" {
			none = "no such effects"
		}
		errs = append(errs, o.say("%s", none))
	}
	left := list.counts
	for _, e := range list.effects {
		left[e.state()]--
		errs = append(errs, o.effectText(f, now, e))
	}
	if len(list.effects) > 0 {
		first := list.effects[0]
		errs = append(errs, o.say("\nwhat to do about the first: %s", o.command("effects", "show", first.Consumer, first.MessageID)))
	}
	if list.next > 0 {
		parts := append(f.words(effectState(f.State)), "--limit", strconv.Itoa(f.Limit), "--after", strconv.FormatInt(list.next, 10))
		return errors.Join(append(errs, o.say("next: %s", o.command(parts...)))...)
	}
	for _, s := range effectStates {
		if left[s] > 0 {
			errs = append(errs, o.say("not listed: %d %s: %s", left[s], s, o.command(f.words(s)...)))
		}
	}
	return errors.Join(errs...)
}

func (o *Operator) effectText(f EffectFilter, now time.Time, e *heldEffect) error {
	id := words.ShellQuote(e.MessageID)
	if f.Effect == "" {
		id = words.ShellQuote(e.Consumer) + " " + id
	}
	since := e.At
	if e.state() == effectBegun {
		since = e.calls.BegunAt
	}
	about := fmt.Sprintf("%s for %s: %s", e.state(), words.Age(now, since), e.text())
	counts := words.Plural(e.calls.Calls, "call", "calls") + ", " + words.Plural(e.Attempts, "failed attempt", "failed attempts")
	if e.State == yekbar.StateParked {
		counts += ", " + dueText(now, e.Due)
	}
	if k := e.Message.OrderingKey; k != "" {
		counts += ", key " + words.Safe(k)
	}
	errs := []error{o.say("%s", id), o.say("    %s", o.cut(about, 4)), o.say("    %s", o.cut(counts, 4))}
	if last := lastError(e.HeldMessage); last != "" {
		errs = append(errs, o.say("    %s", o.cut(innermostFirst(last), 4)))
	}
	return errors.Join(errs...)
}
