package worker

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// BatchWay implements handling.Watcher. A handler's calls of other consumers ask too.
func (a *attempt) BatchWay(consumer string) (handling.Way, time.Duration) {
	if !a.w.batchSize.IsAdaptive() || consumer != a.w.consumer.Name() {
		return handling.Fixed, 0
	}
	return a.w.batchSize.Way(a.w.pace.Now())
}

// BatchConflict implements handling.Watcher.
func (a *attempt) BatchConflict(lost time.Duration) { a.w.batchSize.NoteConflict(lost) }
