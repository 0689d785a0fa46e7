package worker

import (
	"maps"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/crash"
	"github.com/yekbar-go/yekbar/worker/internal/flow"
)

// A hot key has so many messages that its line fills the worker, which then fetches nothing
// for other keys. The worker parks that line, and with it the key's later messages. They keep
// their order, and each costs two more transactions.

// hotKeys has the keys that this worker parks because they were hot.
type hotKeys struct {
	mu    sync.Mutex
	byKey map[string]hotKey
}

type hotKey struct {
	each    time.Duration // twice the time of a message
	drained time.Time     // when its parked messages are done, at that pace
}

// becomesHot reports whether the line of a job must be parked. Its key is not held.
func (w *Worker) becomesHot(j *job) bool {
	if w.order != ByKey || j.key == "" || j.suspicion == crash.Suspect || j.wasAhead || j.refusals > 0 || w.pace.Now().Handler < flow.HotHandler {
		return false
	}
	l := w.load()
	hot := w.prefetch.IsHot(l, w.queue.lineLength(j.key)) && !w.selfPaused()
	k := &w.keys.hot
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.byKey, func(key string, h hotKey) bool {
		return key == j.key || (time.Since(h.drained) > time.Minute && !w.keys.has(key))
	})
	if hot {
		k.byKey[j.key] = hotKey{each: 2 * l.Message, drained: time.Now()}
		w.log.Info("the messages of one ordering key fill the worker; they are parked, so that other keys go on", "message", j.name())
	}
	return hot
}

// take counts one more parked message of a key, or returns how long it must wait for that.
func (k *hotKeys) take(key string) (wait time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h, hot := k.byKey[key]
	backlog := max(0, time.Until(h.drained))
	wait = backlog - flow.HotBacklog*h.each
	if hot && wait <= 0 {
		h.drained = time.Now().Add(backlog + h.each)
		k.byKey[key] = h
	}
	return wait
}
