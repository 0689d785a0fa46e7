package effect

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/jsonscan"
)

// PlanJSON is [Effect.Plan] for a message with this ID, whose payload is v as JSON. In a
// handler, pass "" to have the ID derived. For an ordering key, use
// [yekbar.Message.SetJSON] and Plan.
func (e *Effect[Tx]) PlanJSON(ctx context.Context, tx Tx, id string, v any) error {
	m := &yekbar.Message{ID: id}
	if err := m.SetJSON(v); err != nil {
		return e.notPlanned(m, err)
	}
	return e.Plan(ctx, tx, m)
}

// DoJSON returns a DoFunc that decodes the planned payload for do, and encodes its answer.
// If the payload is not JSON of the type Planned, no call is made, and the error is permanent.
func DoJSON[Planned, Answer any](do func(ctx context.Context, c *Call, planned Planned) (Answer, error)) DoFunc {
	return func(ctx context.Context, c *Call) ([]byte, error) {
		planned, err := decode[Planned]("planned payload", c.Payload)
		if err != nil {
			return nil, err
		}
		answer, err := do(ctx, c, planned)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(answer)
		if err != nil { // a permanent error would say that the call did nothing
			return nil, unmarked(fmt.Errorf("yekbar/effect: the call was made, but its answer can't be written as JSON: %w", err))
		}
		return text, nil
	}
}

// ThenJSON returns a ThenFunc that decodes the planned payload and the answer for then. If
// one of them doesn't fit its type, the effect is dead. It keeps the answer, so a replay
// makes no second call.
//
// An empty answer is the zero value. That happens after the status 204, and after a person
// has run yekbar effects resolve --done without one. To notice it, let Answer be a pointer.
func ThenJSON[Tx, Planned, Answer any](then func(ctx context.Context, tx Tx, c *Call, planned Planned, answer Answer) error) ThenFunc[Tx] {
	return func(ctx context.Context, tx Tx, c *Call, text []byte) error {
		planned, err := decode[Planned]("planned payload", c.Payload)
		var answer Answer
		if err == nil && len(bytes.TrimSpace(text)) > 0 {
			answer, err = decode[Answer]("answer", text)
		}
		if err != nil {
			return fmt.Errorf("yekbar/effect: the call was made; correct the type and replay the effect: %w", err)
		}
		return then(ctx, tx, c, planned, answer)
	}
}

func decode[T any](what string, text []byte) (v T, err error) {
	if err := json.Unmarshal(text, &v); err != nil {
		return v, yekbar.Permanent(fmt.Errorf("the %s is not JSON of type %T: %w", what, v, jsonscan.WithoutValues[T](err)))
	}
	return v, nil
}
