package worker

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// The worker calls the consumer through Processor. The consumer answers through handling.Watcher,
// which it finds in the context of that call. The other methods stand with their subjects, for
// example HandlerBegins in stuck_handler.go.
var _ handling.Watcher = (*attempt)(nil)

// Consumer implements handling.Watcher.
func (a *attempt) Consumer() string { return a.w.consumer.Name() }

// BatchWay implements handling.Watcher.
func (a *attempt) BatchWay() (handling.Way, time.Duration) {
	if !a.w.batchSize.IsAdaptive() {
		return handling.Fixed, 0
	}
	return a.w.batchSize.Way(a.w.pace.Now())
}

// BatchConflict implements handling.Watcher.
func (a *attempt) BatchConflict(lost time.Duration) { a.w.batchSize.NoteConflict(lost) }

// EscapeHoldsKey implements handling.Watcher.
func (a *attempt) EscapeHoldsKey(messageID string) bool {
	// A parked message runs alone, and may be held under another ID than that of its claim.
	for _, j := range a.tried {
		if j.parked != nil || j.id() == messageID {
			return a.w.holdsKeyWhenDead(j, yekbar.ReasonBoundary)
		}
	}
	return false
}
