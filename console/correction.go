package console

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A correction is a past change of a payload, as one user may see it.
type correction struct {
	operate.PastCorrection
	Consumer      string
	Before, After content
}

// addCorrections adds the corrections of the steps that have the page's ID.
func (v *visit) addCorrections(p *messagePage) error {
	for _, s := range p.Steps {
		if !s.Asked {
			continue
		}

		// The events are in the key, so that the corrections follow the story at once.
		step := s.Step
		past := read(v, usual, func(ctx context.Context) ([]operate.PastCorrection, error) {
			return v.op.PastCorrections(ctx, step)
		}, "corrections", step.Name, step.MessageID, len(step.Events))()
		if past.Err != nil {
			p.CorrectionsErr = past.Err
		}

		for _, c := range past.Value {
			if err := v.recordLook(p, step.Name, step.MessageID); err != nil {
				return err
			}
			p.Corrections = append(p.Corrections, correction{
				PastCorrection: c,
				Consumer:       step.Name,
				Before:         v.pastContent(p, step, c.Old),
				After:          v.pastContent(p, step, c.New),
			})
		}
	}
	return nil
}

// pastContent returns a payload of the audit log, which has nothing else of its message.
func (v *visit) pastContent(p *messagePage, step *lookup.Step, payload []byte) content {
	if !v.user.SeeData {
		return content{}
	}

	m := &yekbar.Message{ID: step.ID, Payload: payload}
	return newContent(v.formatted(step.Name, m, payload), p.Shown, v.config.ShowFields)
}
