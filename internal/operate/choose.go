package operate

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/words"
)

// choosePage is how many messages are read from the store at a time.
const choosePage = 200

// A Choice says which parked or dead messages a command changes: some by their IDs,
// or all.
type Choice struct {
	Consumer string
	IDs      []string
	All      bool   // instead of IDs
	HeldAs   string // with All: only those with this reason
	Error    string // with All: only those whose last error matches; see matches
	Cause    string // with All: only those with this cause; see causeID
	DryRun   bool   // print the messages, and change nothing
	// Ask asks a person before All is carried out. Nil: nobody can answer.
	Ask func(question string) (yes bool, err error)
}

func (c Choice) check() error {
	switch {
	case c.All && len(c.IDs) > 0:
		return &UsageError{"--all and message IDs exclude each other"}
	case !c.All && len(c.IDs) == 0:
		return &UsageError{"which messages? Name their IDs, or use --all"}
	case (c.HeldAs != "" || c.Error != "") && !c.All:
		return &UsageError{"--held-as and --error require --all"}
	case c.Cause != "" && !c.All:
		return &UsageError{"--cause requires --all"}
	}
	return checkReason(c.HeldAs)
}

// A chosen message is one that a command changes.
type chosen struct {
	id, reason, lastError string
	version               yekbar.Version // in which it was read
	hasKey                bool           // it has an ordering key
	notes                 []string       // for the person who is asked
	warning               bool           // the notes are a warning
}

func newChosen(h *yekbar.HeldMessage) chosen {
	return chosen{id: h.MessageID, reason: h.Reason, lastError: lastError(h), version: h.Version, hasKey: h.Message.OrderingKey != ""}
}

// choose returns the messages of a choice. If a named message doesn't exist, it
// is added to r.NotDone. If a named message must not be changed, choose returns
// an error, so that nothing is changed.
func (o *Operator) choose(ctx context.Context, s yekbar.OperatorStore, ch change, c Choice, r *changesJSON) ([]chosen, error) {
	if c.All {
		return o.chooseAll(ctx, s, ch, c, r)
	}
	var all []chosen
	for _, id := range distinct(c.IDs) {
		h, err := o.held(ctx, ch.state, c.Consumer, id)
		if missing := (*NotFoundError)(nil); errors.As(err, &missing) {
			r.NotDone = append(r.NotDone, notDoneJSON{id, err.Error()})
			continue
		}
		if err != nil {
			return nil, err
		}
		m := newChosen(h)
		if ch.check != nil {
			if err := ch.check(ctx, h, &m); err != nil {
				return nil, err
			}
		}
		all = append(all, m)
	}
	return all, nil
}

// distinct leaves out what is named a second time, and keeps the order.
func distinct[T comparable](names []T) []T {
	seen := map[T]bool{}
	return slices.DeleteFunc(slices.Clone(names), func(name T) bool {
		again := seen[name]
		seen[name] = true
		return again
	})
}

// chooseAll returns the messages that All chooses, the oldest first. It counts the
// ones that it leaves out in r.LeftOut.
func (o *Operator) chooseAll(ctx context.Context, s yekbar.OperatorStore, ch change, c Choice, r *changesJSON) ([]chosen, error) {
	var all []chosen
	for after, more := int64(0), true; more; {
		n := 0
		for h, err := range s.Held(ctx, yekbar.HeldFilter{Consumer: c.Consumer, State: ch.state, Reason: c.HeldAs, After: after, Limit: choosePage}) {
			if err != nil {
				return nil, err
			}
			n, after = n+1, h.Position
			m := newChosen(h)
			switch {
			case !matches(m.lastError, c.Error), !hasCause(m.lastError, c.Cause):
			case ch.leaveOut != nil && ch.leaveOut(h.Reason):
				r.LeftOut[h.Reason]++
			default:
				all = append(all, m)
			}
		}
		more = n == choosePage
	}
	slices.Reverse(all)
	return all, nil
}

// confirm prints how many messages a command will change. If a person can
// answer, it asks whether to go on, and returns an error if not.
func (o *Operator) confirm(ask func(string) (bool, error), action string, n int, of string) error {
	what := action + " " + words.Plural(n, "message", "messages") + " of " + of
	if ask == nil {
		return o.note("%s", what)
	}
	yes, err := ask(what + "?")
	if err == nil && !yes {
		err = &UsageError{"nothing was changed"}
	}
	return err
}
