package worker

import (
	"maps"
	"sync"
	"time"
)

// A hot key has so many messages that its line fills the worker, which then fetches nothing
// for other keys. The worker parks that line, and with it the key's later messages. They keep
// their order, and each costs two more transactions.

const (
	// hotHandler is the least time of a handler for that. A quicker one ends the line as soon.
	hotHandler = 20 * time.Millisecond
	// hotLine is the least time that the line's messages need together.
	hotLine = 2 * time.Second
	// hotBacklog is how many messages of a hot key are parked at full speed. Further ones are
	// parked at half the handler's speed, so that the rest of the backlog stays with the broker.
	hotBacklog = 5000
)

// isHot reports whether a line of this length should be parked. If five keys or more share
// the room evenly, none is hot: they may be all that there are.
func (r prefetchRule) isHot(l load, line int) bool {
	parkingIsQuicker := l.handler >= hotHandler && l.handler >= 2*(l.message-l.handler)
	return parkingIsQuicker && time.Duration(line)*l.message >= hotLine && line > l.behind/4 && r.crowded(l)
}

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
	if w.order != ByKey || j.key == "" || j.suspicion == suspect || j.wasAhead || j.refusals > 0 || w.pace.now().handler < hotHandler {
		return false
	}
	l := w.load()
	hot := w.prefetch.isHot(l, w.queue.lineLength(j.key)) && !w.selfPaused()
	k := &w.keys.hot
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.byKey, func(key string, h hotKey) bool {
		return key == j.key || (time.Since(h.drained) > time.Minute && !w.keys.has(key))
	})
	if hot {
		k.byKey[j.key] = hotKey{each: 2 * l.message, drained: time.Now()}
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
	wait = backlog - hotBacklog*h.each
	if hot && wait <= 0 {
		h.drained = time.Now().Add(backlog + h.each)
		k.byKey[key] = h
	}
	return wait
}
