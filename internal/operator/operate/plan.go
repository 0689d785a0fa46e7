package operate

import (
	"context"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
)

// A Plan is a change that has been checked, but not made. R is its result.
//
// Its methods are safe for concurrent use. The results share maps and slices with the
// plan, so copy them before you sort or change them.
type Plan[R any] struct {
	// Warnings are for the person who decides whether to apply the plan.
	Warnings []string
	// Question is set if the plan changes messages that the person has not named:
	// "discard 2 messages of inventory".
	Question string

	result R // as far as it is known beforehand; it is or embeds a Change
	// preview and apply complete a copy of the result. preview may be nil.
	preview func(ctx context.Context, r *R) error
	apply   func(ctx context.Context, r *R, by yekbar.Actor) error
}

// Preview returns the result that Apply is expected to have. It changes nothing.
func (p *Plan[R]) Preview(ctx context.Context, by yekbar.Actor) (r R, err error) {
	r = p.signed(by)
	if p.preview != nil {
		err = p.preview(ctx, &r)
	}
	return r, err
}

// Apply makes the change, and records it in the audit log. It skips a message that has
// changed since the plan was made; a restore takes back the newest discarded copy. After
// an error, a [Changes] lists the messages that were changed before it.
func (p *Plan[R]) Apply(ctx context.Context, by yekbar.Actor) (r R, err error) {
	r, err = p.signed(by), by.Validate()
	if err == nil {
		err = p.apply(ctx, &r, by)
	}
	return r, err
}

func (p *Plan[R]) signed(by yekbar.Actor) R {
	r := p.result
	any(&r).(interface{ sign(yekbar.Actor) }).sign(by)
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

func (c *Change) sign(by yekbar.Actor) { c.By, c.Reason = by.Name, by.Reason }

func (c *Change) warn(format string, args ...any) {
	c.Warnings = append(slices.Clip(c.Warnings), fmt.Sprintf(format, args...))
}

// planOne returns a plan whose result is known beforehand.
func planOne(c Change, do func(context.Context, yekbar.Actor) error) *Plan[Change] {
	return &Plan[Change]{result: c, apply: func(ctx context.Context, _ *Change, by yekbar.Actor) error { return do(ctx, by) }}
}
