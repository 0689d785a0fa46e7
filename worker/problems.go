package worker

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// problems has the present problems of a worker, by topic.
type problems struct {
	consumer string
	log      *slog.Logger
	paused   *operatorPause // its regular question shows whether the database answers
	// patience is how long a running worker's own requests may go without an answer. They may wait
	// for the connection or the locks of a handler.
	patience time.Duration

	refusedAck atomic.Pointer[refusedAck] // nil while the broker takes acknowledgements

	process atomic.Pointer[standstill.Watch] // set by Run

	mu      sync.Mutex
	byTopic map[string]problem
	ended   []string             // the topics that have lapsed, until takeLapsed
	steps   map[string]step      // that are running
	blocked map[string]time.Time // since when each try of a chore has run out of time
	unheld  map[anyJob]bool      // the jobs of the topic "hold"
	done    int64                // how many messages were done at the last failure of that topic
}

// An anyJob is a message in the worker. It is only compared with others.
type anyJob any

type problem struct {
	err    error
	at     time.Time // when it was last seen
	causes warning.Causes
}

// A step is work that becomes a problem if it takes longer than its patience.
type step struct {
	what     string
	began    time.Time
	patience time.Duration
}

func newProblems(consumer string, handlerTimeout time.Duration, paused *operatorPause, log *slog.Logger) *problems {
	return &problems{
		consumer: consumer, log: log, paused: paused, patience: recordTimeout + max(recordTimeout, handlerTimeout),
		byTopic: map[string]problem{}, steps: map[string]step{}, blocked: map[string]time.Time{}, unheld: map[anyJob]bool{},
	}
}

// useStandstill is called when Run begins.
func (p *problems) useStandstill(w *standstill.Watch) { p.process.Store(w) }

// standstill knows whether the process has stood still.
func (p *problems) standstill() *standstill.Watch { return p.process.Load() }

// excuses reports whether a request may have failed only because the process has stood still.
func (p *problems) excuses(err error) bool { return unanswered(err) && p.standstill().Recovering() }

// set notes a problem, unless a standstill excuses it. It returns whether its cause is new, and
// should be logged.
func (p *problems) set(topic string, err error) (news bool) {
	if p.excuses(err) {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	causes := p.byTopic[topic].causes
	news = causes.IsNew(err)
	p.byTopic[topic] = problem{err, time.Now(), causes}
	return news
}

// clear removes a problem. It returns whether there was one.
func (p *problems) clear(topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.byTopic[topic].err != nil
	delete(p.byTopic, topic)
	delete(p.blocked, topic)
	return was
}

// watch begins a step, in place of the topic's last one.
func (p *problems) watch(topic, what string, patience time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps[topic] = step{what, time.Now(), patience}
}

func (p *problems) unwatch(topic string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.steps, topic)
}

// blockedFor notes whether a try of a chore has run out of time. It returns for how long all have.
func (p *problems) blockedFor(topic string, blocked bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !blocked {
		delete(p.blocked, topic)
		return 0
	}
	if p.blocked[topic].IsZero() {
		p.blocked[topic] = time.Now()
	}
	return time.Since(p.blocked[topic])
}

// cannotHold notes that a job's message could not be stored.
func (p *problems) cannotHold(j anyJob, err error, a activity) {
	if p.excuses(err) {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetSettled(a)
	p.byTopic["hold"], p.unheld[j], p.done = problem{err: err, at: time.Now()}, true, a.done
}

// forgetSettled needs p.mu.
func (p *problems) forgetSettled(a activity) {
	maps.DeleteFunc(p.unheld, func(j anyJob, _ bool) bool { return !a.has(j) })
}

// now ends the problems that have lapsed, and returns the others.
func (p *problems) now(a activity) map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetSettled(a)
	all := map[string]error{}
	for topic, s := range p.steps {
		if took := time.Since(s.began); took > s.patience && !p.standstill().Explains(s.began.Add(s.patience)) {
			all[topic] = fmt.Errorf("%s has waited for %v: %s", s.what, took.Round(time.Second), blockedAdvice)
		}
	}
	if refused := p.refusedAck.Load(); refused != nil && !p.lapsed("broker", refused.at, a) {
		all["broker"] = refused.err
	}
	for topic, found := range p.byTopic {
		if a.running && p.lapsed(topic, found.at, a) {
			delete(p.byTopic, topic)
			p.ended = append(p.ended, topic)
		} else {
			all[topic] = found.err
		}
	}
	return all
}

// takeLapsed returns the topics whose problems have lapsed since the last call, and not returned.
func (p *problems) takeLapsed() []string {
	p.mu.Lock()
	defer p.mu.Unlock()

	ended := slices.DeleteFunc(p.ended, func(topic string) bool { return p.byTopic[topic].err != nil })
	p.ended = nil
	return ended
}

const blockedAdvice = "another transaction has a lock, or the server doesn't answer. yekbar doctor names long transactions"

// An activity is a snapshot of a worker's state.
type activity struct {
	running    bool      // it has passed the checks of its start, and is not stopping
	paused     bool      // by an operator
	idle       bool      // it has no message to try
	answeredAt time.Time // when it last asked the database, and got an answer
	done       int64     // how many messages it has found applied, or applied itself
	has        func(anyJob) bool
}

// retriedWithin is longer than a failed request and the pause before its next try.
const retriedWithin = 30 * time.Second

// lapsed reports whether a problem ends that was last seen at a time. Usually a try that succeeds
// ends it. But none comes if the message has gone to another worker, or if the consumer is
// paused. If the cause lasts, the next try brings the problem back. It needs p.mu.
func (p *problems) lapsed(topic string, at time.Time, a activity) bool {
	quiet := time.Since(at)
	switch topic {
	case "database":
		return (a.idle || a.paused) && (a.answeredAt.After(at) || (a.answeredAt.IsZero() && quiet > retriedWithin))
	case "destination":
		return a.paused || (a.idle && quiet > retriedWithin)
	case "broker", "parked":
		return a.paused || quiet > retriedWithin
	case "hold": // a message that was given back returns after pausedRetry
		return a.paused || (len(p.unheld) == 0 && (a.done > p.done || quiet > pausedRetry+retriedWithin))
	case "rename":
		return quiet > moveLateEvery+retriedWithin
	}
	return false // the worker never stops trying
}
