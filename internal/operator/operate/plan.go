package operate

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// A Plan is a change that has been checked, but not made. R is the type of its result, and is or
// embeds a [Change].
//
// Its methods are safe for concurrent use. The results share maps and slices with the
// plan, so copy them before you sort or change them.
type Plan[R any] struct {
	// Warnings are for the person who decides whether to apply the plan.
	Warnings []string
	// Question is set if the plan changes messages that the person has not named:
	// "discard 2 messages of inventory".
	Question string

	// NewPlan explains these fields.
	result  R
	preview func(ctx context.Context, r *R) error
	apply   func(ctx context.Context, r *R, by yekbar.Actor) error
}

// NewPlan returns a plan. result has everything that is known before the change. preview and
// apply each get a copy of it, and fill in the rest. preview may be nil.
func NewPlan[R any](result R, preview func(context.Context, *R) error, apply func(context.Context, *R, yekbar.Actor) error) *Plan[R] {
	return &Plan[R]{result: result, preview: preview, apply: apply}
}

// Preview returns the result that Apply is expected to have. It changes nothing.
func (p *Plan[R]) Preview(ctx context.Context, by yekbar.Actor) (R, error) {
	r := p.resultFor(by)
	if p.preview == nil {
		return r, nil
	}

	err := p.preview(ctx, &r)
	return r, err
}

// Apply makes the change, and records it in the audit log.
//
// It skips a message that has changed since the plan was made. A plan that restores a discarded
// message takes back the newest copy. After an error, a [Changes] lists the messages that were
// changed before the error.
func (p *Plan[R]) Apply(ctx context.Context, by yekbar.Actor) (R, error) {
	r := p.resultFor(by)
	if err := by.Validate(); err != nil {
		return r, err
	}

	err := p.apply(ctx, &r, by)
	return r, err
}

// resultFor returns a copy of the result, with the name and the reason of the person who acts.
func (p *Plan[R]) resultFor(by yekbar.Actor) R {
	r := p.result

	// Every result has this method, because it is or embeds a Change.
	change := any(&r).(interface{ setActor(yekbar.Actor) })
	change.setActor(by)
	return r
}

// A Change is the result of a plan that changes one thing, and a part of all other
// results.
type Change struct {
	Action    string   `json:"action"`
	Consumer  string   `json:"consumer"`
	MessageID string   `json:"message_id,omitempty"`
	By        string   `json:"by"`
	Reason    string   `json:"reason"`
	Warnings  []string `json:"warnings,omitempty"`
	// Outcome says what holds for the changed thing from now on.
	Outcome string `json:"-"`
}

func (c *Change) setActor(by yekbar.Actor) {
	c.By = by.Name
	c.Reason = by.Reason
}

// Warn adds a warning. It copies the list first, because the results of a plan share it.
func (c *Change) Warn(format string, args ...any) {
	c.Warnings = append(slices.Clip(c.Warnings), fmt.Sprintf(format, args...))
}

// planOne returns a plan whose result is known beforehand.
func planOne(c Change, do func(context.Context, yekbar.Actor) error) *Plan[Change] {
	return NewPlan(c, nil, func(ctx context.Context, _ *Change, by yekbar.Actor) error {
		return do(ctx, by)
	})
}
