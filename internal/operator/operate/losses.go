package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Loss is a range of messages that a consumer's broker no longer has.
type Loss struct {
	losses.Record
	FoundAt Time   `json:"found_at"`
	Text    string `json:"text"`
	Mend    string `json:"mend,omitempty"`
}

// resendLost is what a person does about a loss.
const resendLost = "have the producers send these messages again with the same IDs, or repair your data"

// ConfirmLoss returns the command that ends the open losses of a consumer.
func ConfirmLoss(consumer string) Command {
	return Run("consumers confirm", consumer).With("--loss").WithReason()
}

// DescribeLosses adds a text and advice to each record.
func DescribeLosses(records losses.Records) (all []Loss) {
	for _, r := range records {
		l := Loss{Record: r, FoundAt: Time{r.At}, Text: r.String()}
		switch {
		case r.Open():
			l.Mend = resendLost + ". Then run: " + ConfirmLoss(r.Consumer).Line("")
		case !r.Confirmed:
			l.Mend = "if the database lacks any of them, " + resendLost
		}
		all = append(all, l)
	}
	return all
}

// Losses returns the losses that no person has confirmed. consumer may be "" for all.
func (o *Operator) Losses(ctx context.Context, consumer string) ([]Loss, error) {
	all, err := losses.Read(ctx, o.store)
	open := slices.DeleteFunc(all.Open(), func(r losses.Record) bool { return consumer != "" && r.Consumer != consumer })
	return DescribeLosses(open), err
}

// PlanConfirmLoss ends the alarm about the losses that a consumer has now. The consumer may have
// been renamed since.
func (o *Operator) PlanConfirmLoss(ctx context.Context, consumer string) (*Plan[Change], error) {
	all, err := losses.Read(ctx, o.store)
	if err != nil {
		return nil, err
	}
	open := all.Open(consumer)
	if len(open) == 0 {
		return nil, NotFound("consumer %q has no loss to confirm. To list the losses of all consumers, run: ", consumer).Then(Run("status"))
	}

	c := Change{Action: audit.ConfirmLoss, Consumer: consumer}
	c.Outcome = words.Plural(len(open), "loss is", "losses are") + " confirmed, and no longer reported"
	for _, r := range open {
		c.Warn("%s", r)
	}
	return planOne(c, func(ctx context.Context, by yekbar.Actor) error {
		return losses.Confirm(ctx, o.store, consumer, open, by)
	}), nil
}
