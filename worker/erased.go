package worker

import (
	"errors"

	"github.com/yekbar-go/yekbar"
)

// acceptErased turns the repeats whose results were erased into ordinary duplicates. The same
// error about another message comes from a handler, and stays a failure.
func (w *Worker) acceptErased(jobs []*job, results []yekbar.BatchResult) {
	for i, r := range results {
		if r.Err == nil {
			continue
		}
		if e := (*yekbar.ErasedError)(nil); errors.As(r.Err, &e) && e.Consumer == w.consumer.Name() && e.MessageID == jobs[i].id() {
			w.log.Warn("a message was repeated whose result was erased; it is acknowledged, and gets no reply", "message", jobs[i].name())
			results[i] = yekbar.BatchResult{Result: yekbar.Result{Outcome: yekbar.Duplicate, State: yekbar.StateApplied, AppliedAt: r.AppliedAt}}
		}
	}
}
