package gather

import (
	"context"
	"sync/atomic"
)

// An Eager is a Group for questions that may also come one after the other, such as those of
// yekbar status. A caller that is alone doesn't wait for others. So callers that come at the
// same moment usually cost two requests. The zero value is ready for use.
type Eager[Question, Answer any] struct {
	callers atomic.Int64
	others  Group[Question, Answer]
}

// Ask is like [Group.Ask].
func (e *Eager[Question, Answer]) Ask(ctx context.Context, q Question, send Sender[Question, Answer]) (none Answer, _ error) {
	alone := e.callers.Add(1) == 1
	defer e.callers.Add(-1)
	if !alone {
		return e.others.Ask(ctx, q, send)
	}

	answers, err := send(ctx, []Question{q})
	if err != nil {
		return none, err
	}
	return answers[0], nil
}
