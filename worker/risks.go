package worker

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

const (
	// risksEvery is the pause between two looks at the broker's settings while a warning lasts.
	// Whoever repairs a setting should soon see its warning end.
	risksEvery = 15 * time.Second
	// newRisksEvery is that pause without a warning.
	newRisksEvery = 5 * time.Minute
)

const brokerCanLose = "the broker can lose messages"

// logRisks says what the broker can still lose. Nothing that it finds stops the worker.
func (w *Worker) logRisks(ctx context.Context) {
	inPause := ""
	if w.pushLimit() > 0 {
		inPause = ". This broker also uses up deliveries in a pause of the consumer, and in an outage of the database"
	}

	switch limit := w.caps.MaxAttempts; {
	case w.guardsLimit(): // the adapter names a risk if the broker keeps no dead letters
		w.log.Warn("the broker has a delivery limit. The worker parks a message that is near it. A message can still be lost if it is too large for the database, "+
			"or if each of its remaining deliveries ends before it is stored"+inPause+". Remove the limit, or give the broker a place for dead letters", "limit", limit)
	case limit > 0:
		const text = "the broker has a delivery limit, and a crash loop loses messages: with Strict order, or a store that can't hold messages, the worker can't park them"
		w.log.Error(text+inPause+". Remove the limit, or give the broker a place for dead letters", "limit", limit)
		w.warnings.Raise(warning.Unlogged, yekbar.Warning{Text: text, Mend: "remove the limit, and restart the worker"})
	}
	w.chores.risks.first(ctx)
}

// riskWatch is the chore that looks for settings with which the broker can lose messages.
type riskWatch struct {
	source   broker.Source
	log      *slog.Logger
	warnings warning.Set
	askedAt  time.Time
}

// first is the look at the start. It also logs the risks that no person can end.
func (c *riskWatch) first(ctx context.Context) {
	risks, err := c.ask(ctx)
	if err != nil && ctx.Err() == nil {
		c.log.Info("the broker's settings could not be checked for ways to lose messages; yekbar doctor --broker tries that too", "error", err)
	}
	for _, r := range risks {
		if c.isInherent(r) {
			c.log.Warn(brokerCanLose, "risk", r.Text, "repair", r.Mend)
		}
	}
}

// again is each later look.
func (c *riskWatch) again(ctx context.Context) {
	if len(c.warnings.All()) > 0 || time.Since(c.askedAt) >= newRisksEvery {
		_, _ = c.ask(ctx) // after an error it is asked again
	}
}

// ask returns the broker's risks, and warns of those that a person can end.
func (c *riskWatch) ask(ctx context.Context) ([]broker.Risk, error) {
	examined, ok := c.source.(broker.Examined)
	if !ok {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, risksTimeout)
	defer cancel()
	c.askedAt = time.Now()
	risks, err := examined.Risks(ctx)
	var found []yekbar.Warning
	for _, r := range risks {
		if !c.isInherent(r) {
			found = append(found, yekbar.Warning{Text: brokerCanLose + ": " + r.Text, Mend: r.Mend})
		}
	}
	if ctx.Err() == nil && !outage(err) { // no answer is no repair
		for _, fresh := range c.warnings.Keep(warning.Unlogged, found) {
			c.log.Warn(brokerCanLose, "risk", strings.TrimPrefix(fresh.Text, brokerCanLose+": "), "repair", fresh.Mend)
		}
	}
	return risks, err
}

func (c *riskWatch) isInherent(r broker.Risk) bool {
	s, ok := c.source.(broker.Inherent)
	return ok && s.IsInherent(r)
}
