package sim

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// With the feature "last", a handler that fails asks yekbar.AttemptOf, and writes the answer into
// its error. The worker logs that error together with what it has made of the failure. So one line
// of the log has both the answer and the truth.

const (
	toldLast    = "in its last attempt"
	toldNotLast = "with attempts left"
)

// withAttempt adds the answer of yekbar.AttemptOf to a handler's error. It takes the lock.
func (p *process) withAttempt(ctx context.Context, m *yekbar.Message, it *item, err error) error {
	if err == nil || !p.on["last"] {
		return err
	}

	number, last := yekbar.AttemptOf(ctx, m)
	p.locked(func() {
		p.log("%s: %s is in attempt %d; the last: %v", p.name, it.name, number, last)
		p.checkAttempts(it, number-1, nil)
		if isRequest := it.is("h"); isRequest != (number == 0) && ctx.Err() == nil {
			p.violate("last", "%s is told the attempt %d", it.name, number)
		}
		if !last && number >= p.worker.MaxAttempts {
			p.occurred("a self-pause defers the last attempt")
		}
	})

	if last {
		return fmt.Errorf("%s: %w", toldLast, err)
	}
	return fmt.Errorf("%s: %w", toldNotLast, err)
}

// checkLastAttempt checks a line of the log: a failure that counts makes its message dead exactly
// if the handler was told so. It takes the lock.
func (p *process) checkLastAttempt(r slog.Record) {
	attrs := map[string]string{}
	for a := range r.Attrs {
		attrs[a.Key] = a.Value.String()
	}
	wasLast := strings.Contains(attrs["error"], toldLast)
	wasNotLast := strings.Contains(attrs["error"], toldNotLast)

	died := r.Message == "the message was set aside as dead" && attrs["reason"] == yekbar.ReasonAttempts
	goesOn := r.Message == "the message failed"

	// A self-pause may begin after the answer, if another handler fails meanwhile, or another
	// message of the batch. The failures of a batch are counted after its last handler.
	runsAlone := p.worker.Concurrency == 1 && p.worker.Batch == 1
	isSpared := strings.HasPrefix(r.Message, "the message failed, like all others") && runsAlone

	p.locked(func() {
		switch {
		case died && wasNotLast:
			p.violate("last", "%s is dead, although its handler was told of another attempt", attrs["message"])
		case (goesOn || isSpared) && wasLast:
			p.violate("last", "%s is tried again after its last attempt", attrs["message"])
		case died && wasLast:
			p.occurred("a last attempt fails")
		}
	})
}
