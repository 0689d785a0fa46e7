package operate

import (
	"context"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Move is the result of PlanOutboxMove.
type Move struct {
	Change
	DryRun    bool     `json:"dry_run,omitempty"`
	Refusal   int64    `json:"refusal"`
	RefusedAt Time     `json:"refused_at"`
	Why       string   `json:"why"`
	Programs  []string `json:"programs"` // whose relays may publish afterwards
}

// PlanOutboxMove gives the outbox the destinations of a relay that was refused. refusal is the
// number in that relay's error.
func (o *Operator) PlanOutboxMove(ctx context.Context, refusal int64) (*Plan[Move], error) {
	refused, to, err := destinations.FindRefusal(ctx, o.store, refusal)
	if err != nil {
		return nil, err
	}
	if refused == nil {
		return nil, NotFound("this database has no refused relay with the number %d. Start the relay, and take the number from its error", refusal)
	}

	m := Move{Change: Change{Action: audit.OutboxMove}, Refusal: refusal, RefusedAt: Time{refused.At}, Why: refused.By.Reason, Programs: to.Programs}
	preview := func(_ context.Context, m *Move) error {
		m.DryRun = true
		return nil
	}
	plan := NewPlan(m, preview, func(ctx context.Context, _ *Move, by yekbar.Actor) error {
		return destinations.Move(ctx, o.store, to, by)
	})

	plan.Warnings = []string{"all messages of this outbox then go to that relay's destinations, also those that wait, and those of any other service with these tables"}
	plan.Question = "give the outbox the destinations of the relay of " + words.Safe(strings.Join(to.Programs, " or ")) + " that was first refused at " + words.Time(refused.At)
	return plan, nil
}
