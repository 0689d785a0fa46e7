package worker

import (
	"github.com/yekbar-go/yekbar/worker/internal/crash"
	"github.com/yekbar-go/yekbar/worker/internal/flow"
)

// A hot key has so many messages that its line fills the worker, which then fetches nothing for
// other keys. The worker parks the first message of that line. The key is then held, so its later
// messages are parked too. They keep their order, and each costs two more transactions.

// becomesHot reports whether the line of a job must be parked, and notes the answer for its key.
// Call it only if the key is not held.
func (w *Worker) becomesHot(j *job) bool {
	if w.order != ByKey || !w.orderedByKey(j) {
		return false
	}

	staysInWorker := j.suspicion == crash.Suspect || j.wasAhead || j.timesTooLarge > 0
	if staysInWorker {
		return false
	}

	// A quick handler ends the line as soon as parking would.
	if w.pace.Now().Handler < flow.HotHandler {
		return false
	}

	load := w.load()
	hot := w.prefetch.IsHot(load, w.queue.lineLength(j.key)) && !w.selfPaused()
	w.keys.hot.Set(j.key, hot, load.Message)
	if hot {
		w.log.Info("the messages of one ordering key fill the worker; they are parked, so that other keys go on",
			"message", j.name())
	}
	return hot
}
