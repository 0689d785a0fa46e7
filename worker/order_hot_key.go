package worker

import (
	"github.com/yekbar-go/yekbar/worker/internal/crash"
	"github.com/yekbar-go/yekbar/worker/internal/flow"
)

// A hot key has so many messages that its line fills the worker, which then fetches nothing
// for other keys. The worker parks that line, and with it the key's later messages. They keep
// their order, and each costs two more transactions.

// becomesHot reports whether the line of a job must be parked. Its key is not held.
func (w *Worker) becomesHot(j *job) bool {
	if w.order != ByKey || j.key == "" || j.suspicion == crash.Suspect || j.wasAhead || j.refusals > 0 || w.pace.Now().Handler < flow.HotHandler {
		return false
	}
	l := w.load()
	hot := w.prefetch.IsHot(l, w.queue.lineLength(j.key)) && !w.selfPaused()
	w.keys.hot.Set(j.key, hot, l.Message)
	if hot {
		w.log.Info("the messages of one ordering key fill the worker; they are parked, so that other keys go on", "message", j.name())
	}
	return hot
}
