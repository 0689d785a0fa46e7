package worker

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// risksEvery is the pause between two looks at the broker's settings.
const risksEvery = 5 * time.Minute

// logRisks says what the broker can still lose. Nothing that it finds stops the worker.
func (w *Worker) logRisks(ctx context.Context) {
	switch limit := w.caps.MaxAttempts; {
	case w.guardsLimit(): // the adapter names a risk if the broker keeps no dead letters
		w.log.Warn("the broker has a delivery limit. The worker parks a message that is near it. A message can still be lost if it is too large for the database, "+
			"or if each of its remaining deliveries ends before it is stored. Remove the limit, or give the broker a place for dead letters", "limit", limit)
	case limit > 0:
		w.warnings.Raise(w.log, yekbar.Warning{
			Text: "the broker has a delivery limit, and a crash loop loses messages. With Strict order, or a store that can't hold messages, the worker can't park them",
			Mend: "remove the limit, and restart the worker",
		}, "limit", limit)
	}
	risks, err := w.askRisks(ctx)
	if err != nil && ctx.Err() == nil {
		w.log.Info("the broker's settings could not be checked for ways to lose messages; yekbar doctor --broker tries that too", "error", err)
	}
	for _, r := range risks {
		if r.Always {
			w.log.Warn("the broker can lose messages", "risk", r.Text, "repair", r.Mend)
		}
	}
}

// askRisks returns the broker's risks, and warns of those that a person can end.
func (w *Worker) askRisks(ctx context.Context) ([]broker.Risk, error) {
	examined, ok := w.source.(broker.Examined)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, risksTimeout)
	defer cancel()
	risks, err := examined.Risks(ctx)
	var found []yekbar.Warning
	for _, r := range risks {
		if !r.Always {
			found = append(found, yekbar.Warning{Text: "the broker can lose messages: " + r.Text, Mend: r.Mend})
		}
	}
	if ctx.Err() == nil && !outage(err) { // no answer is no repair
		w.risks.Keep(w.log, found)
	}
	return risks, err
}
