package operate

import (
	"context"
	"errors"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// choosePage is how many messages are read from the store at a time.
const choosePage = 200

// A Choice says which parked, dead or discarded messages a plan changes: some by their
// IDs, or all.
type Choice struct {
	Consumer string
	IDs      []string
	All      bool   // instead of IDs
	HeldAs   string // with All: only those with this reason
	Error    string // with All: only those whose last error matches; see matches
	Cause    string // with All: only those with this cause; see causeID
}

func (c Choice) check() error {
	switch {
	case c.All && len(c.IDs) > 0:
		return Refused("--all and message IDs exclude each other")
	case !c.All && len(c.IDs) == 0:
		return Refused("which messages? Name their IDs, or use --all")
	case (c.HeldAs != "" || c.Error != "") && !c.All:
		return Refused("--held-as and --error require --all")
	case c.Cause != "" && !c.All:
		return Refused("--cause requires --all")
	}
	return checkReason(c.HeldAs)
}

// PlanDiscard gives up on dead messages. Their claims stay, and the audit log keeps
// copies.
func (o *Operator) PlanDiscard(ctx context.Context, c Choice) (*Plan[Changes], error) {
	return o.planHeld(ctx, c, heldChange{
		action: "discard", state: yekbar.StateDead, outcome: "discarded", do: o.store.Discard, undo: "dead restore",
	})
}

// PlanDue makes parked messages due now.
func (o *Operator) PlanDue(ctx context.Context, c Choice) (*Plan[Changes], error) {
	return o.planHeld(ctx, c, heldChange{action: "due", state: yekbar.StateParked, outcome: "due now", due: true, do: o.store.MakeDue})
}

// A heldChange is what a plan does to each parked or dead message of a Choice.
type heldChange struct {
	action, outcome string       // see Change
	question, undo  string       // see bulk
	state           yekbar.State // of the messages that it changes; "": parked and dead
	due             bool         // workers handle the changed messages at once
	// leaveOut reports whether All leaves out messages with this reason; nil: none.
	leaveOut func(reason string) bool
	// check may refuse a message that was named, or add notes; may be nil.
	check    func(context.Context, *yekbar.HeldMessage, *Chosen) error
	do       func(ctx context.Context, consumer, id string, by yekbar.Actor) error
	refusals func(context.Context, []Chosen) (map[string]error, error) // see bulk
}

func (o *Operator) planHeld(ctx context.Context, c Choice, ch heldChange) (*Plan[Changes], error) {
	if err := c.check(); err != nil {
		return nil, err
	}
	consumer, now, err := o.knownNow(ctx, c.Consumer)
	if err != nil {
		return nil, err
	}
	b := &bulk{
		Changes:  Changes{Change: Change{Action: ch.action, Consumer: c.Consumer, Outcome: ch.outcome}, All: c.All, LeftOut: map[string]int{}},
		question: ch.question, undo: ch.undo, refusals: ch.refusals,
		do: func(ctx context.Context, m Chosen, by yekbar.Actor) error {
			if err := ch.do(yekbar.IfVersion(ctx, m.version), c.Consumer, m.ID, by); !errors.Is(err, yekbar.ErrNotHeld) {
				return err
			}
			h, err := o.held(ctx, ch.state, c.Consumer, m.ID)
			if err != nil {
				return err
			}
			return NotFound("message %q of consumer %q was changed after it was chosen. Look at it again: ", m.ID, c.Consumer).Then(ShowCommand(h.State, c.Consumer, m.ID))
		},
	}
	if ch.due {
		b.DueFor = newConsumer(now, consumer)
	}
	choose := o.chooseNamed
	if c.All {
		choose = o.chooseAll
	}
	if err := choose(ctx, c, ch, b); err != nil {
		return nil, err
	}
	return o.planBulk(ctx, b)
}

func newChosen(h *yekbar.HeldMessage) Chosen {
	return Chosen{ID: h.MessageID, Reason: h.Reason, LastError: lastError(h), version: h.Version, hasKey: h.Message.OrderingKey != ""}
}

// chooseNamed adds the named messages to b. It skips a message that doesn't exist. If a
// message must not be changed, it returns an error, so that none is changed.
func (o *Operator) chooseNamed(ctx context.Context, c Choice, ch heldChange, b *bulk) error {
	for _, id := range distinct(c.IDs) {
		h, err := o.held(ctx, ch.state, c.Consumer, id)
		if err != nil {
			if err := b.skip(Chosen{ID: id}, err); err != nil {
				return err
			}
			continue
		}
		m := newChosen(h)
		if ch.check != nil {
			if err := ch.check(ctx, h, &m); err != nil {
				return err
			}
		}
		b.messages = append(b.messages, m)
	}
	return nil
}

// chooseAll adds the messages that match c to b, and counts those that it leaves out.
func (o *Operator) chooseAll(ctx context.Context, c Choice, ch heldChange, b *bulk) error {
	f := yekbar.HeldFilter{Consumer: c.Consumer, State: ch.state, Reason: c.HeldAs, Limit: choosePage}
	for n := choosePage; n == choosePage; {
		n = 0
		for h, err := range o.store.Held(ctx, f) {
			if err != nil {
				return err
			}
			n, f.After = n+1, h.Position
			switch m := newChosen(h); {
			case !matches(m.LastError, c.Error), !hasCause(m.LastError, c.Cause):
			case ch.leaveOut != nil && ch.leaveOut(h.Reason):
				b.LeftOut[h.Reason]++
			default:
				b.messages = append(b.messages, m)
			}
		}
	}
	slices.Reverse(b.messages)
	return nil
}
