package health

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

const (
	// RetriedWithin is longer than a failed request and the pause before its next try.
	RetriedWithin = 30 * time.Second

	// QuietFor is how long after its last failure a self-paused consumer is reported as unhealthy.
	// While it has messages, it probes more often than that. Health reports the connection
	// problems of handlers for as long.
	QuietFor = 5 * time.Minute

	// MoveLateEvery is how often the worker moves the rows that were written under a former name
	// of its consumer after the rename.
	MoveLateEvery = time.Minute
)

// An Activity is a snapshot of a worker's state.
type Activity struct {
	Running    bool           // it has passed the checks of its start, and is not stopping
	Paused     bool           // by an operator
	Idle       bool           // it has no message to try
	AnsweredAt time.Time      // when it last asked the database, and got an answer
	Done       int64          // how many messages it has found applied, or applied itself
	Has        func(Job) bool // reports whether a job is still in the worker
}

// lapsed reports whether a problem has ended by itself. It needs m.mu.
//
// Usually a try that succeeds ends a problem. But no try comes if the message has gone to another
// worker, or if the consumer is paused. If the cause lasts, the next try brings the problem back.
func (m *Monitor) lapsed(topic string, seenAt time.Time, a Activity) bool {
	unseenFor := time.Since(seenAt)
	notRetried := unseenFor > RetriedWithin

	switch topic {
	case "database":
		// A worker that tries messages learns from them. Otherwise its regular query for an
		// operator's pause shows the outage's end, if that query has ever had an answer.
		if !a.Idle && !a.Paused {
			return false
		}
		if a.AnsweredAt.IsZero() {
			return notRetried
		}
		return a.AnsweredAt.After(seenAt)

	case "destination":
		return a.Paused || (a.Idle && notRetried)

	case "broker", "parked":
		return a.Paused || notRetried

	case "refusal":
		return notRetried

	case "hold":
		if a.Paused {
			return true
		}
		if len(m.unheld) > 0 {
			return false
		}

		// A message that was given back would have returned after breaker.PausedRetry.
		staysAway := unseenFor > breaker.PausedRetry+RetriedWithin
		return staysAway || a.Done > m.doneAtHoldFailure

	case "rename":
		return unseenFor > MoveLateEvery+RetriedWithin

	default:
		// The worker never stops trying the work of the other topics.
		return false
	}
}

// TakeLapsed returns the topics whose problems have lapsed since the last call, and have not come
// back.
func (m *Monitor) TakeLapsed() []string {
	m.mu.Lock()
	defer m.mu.Unlock()

	isBack := func(topic string) bool { return m.byTopic[topic].err != nil }
	topics := slices.DeleteFunc(m.lapsedTopics, isBack)
	m.lapsedTopics = nil
	return topics
}
