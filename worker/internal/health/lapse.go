package health

import (
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/worker/internal/breaker"
)

// MoveLateEvery is how often rows move that came under a former name after the rename.
const MoveLateEvery = time.Minute

// An Activity is a snapshot of a worker's state.
type Activity struct {
	Running    bool      // it has passed the checks of its start, and is not stopping
	Paused     bool      // by an operator
	Idle       bool      // it has no message to try
	AnsweredAt time.Time // when it last asked the database, and got an answer
	Done       int64     // how many messages it has found applied, or applied itself
	Has        func(Job) bool
}

// RetriedWithin is longer than a failed request and the pause before its next try.
const RetriedWithin = 30 * time.Second

// lapsed reports whether a problem ends that was last seen at a time. Usually a try that succeeds
// ends it. But none comes if the message has gone to another worker, or if the consumer is
// paused. If the cause lasts, the next try brings the problem back. It needs p.mu.
func (p *Monitor) lapsed(topic string, at time.Time, a Activity) bool {
	quiet := time.Since(at)
	switch topic {
	case "database":
		return (a.Idle || a.Paused) && (a.AnsweredAt.After(at) || (a.AnsweredAt.IsZero() && quiet > RetriedWithin))
	case "destination":
		return a.Paused || (a.Idle && quiet > RetriedWithin)
	case "broker", "parked":
		return a.Paused || quiet > RetriedWithin
	case "hold": // a message that was given back returns after breaker.PausedRetry
		return a.Paused || (len(p.unheld) == 0 && (a.Done > p.done || quiet > breaker.PausedRetry+RetriedWithin))
	case "rename":
		return quiet > MoveLateEvery+RetriedWithin
	}
	return false // the worker never stops trying
}

// QuietFor is how long after its last failure a self-paused consumer is
// reported as unhealthy. While there are messages, it tries one more often
// than that.
const QuietFor = 5 * time.Minute

// TakeLapsed returns the topics whose problems have lapsed since the last call, and not returned.
func (p *Monitor) TakeLapsed() []string {
	p.mu.Lock()
	defer p.mu.Unlock()

	ended := slices.DeleteFunc(p.ended, func(topic string) bool { return p.byTopic[topic].err != nil })
	p.ended = nil
	return ended
}
