// Package health keeps a worker's present problems.
package health

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/worker/internal/operatorpause"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// Monitor has the present problems of a worker, by topic.
type Monitor struct {
	consumer string
	log      *slog.Logger
	paused   *operatorpause.State // its regular question shows whether the database answers
	// Patience is how long a running worker's own requests may go without an answer. They may wait
	// for the connection or the locks of a handler.
	Patience time.Duration

	refusedAck atomic.Pointer[refusedAck] // nil while the broker takes acknowledgements

	process atomic.Pointer[standstill.Watch] // set by Run

	mu      sync.Mutex
	byTopic map[string]problem
	ended   []string             // the topics that have lapsed, until TakeLapsed
	steps   map[string]step      // that are running
	blocked map[string]time.Time // since when each try of a chore has run out of time
	unheld  map[Job]bool         // the jobs of the topic "hold"
	done    int64                // how many messages were done at the last failure of that topic
}

// An Job is a message in the worker. It is only compared with others.
type Job any

type problem struct {
	err    error
	at     time.Time // when it was last seen
	causes warning.Causes
}

func New(consumer string, handlerTimeout time.Duration, paused *operatorpause.State, log *slog.Logger) *Monitor {
	return &Monitor{
		consumer: consumer, log: log, paused: paused, Patience: request.Timeout + max(request.Timeout, handlerTimeout),
		byTopic: map[string]problem{}, steps: map[string]step{}, blocked: map[string]time.Time{}, unheld: map[Job]bool{},
	}
}

// UseStandstill is called when Run begins.
func (p *Monitor) UseStandstill(w *standstill.Watch) { p.process.Store(w) }

// Standstill knows whether the process has stood still.
func (p *Monitor) Standstill() *standstill.Watch { return p.process.Load() }

// Excuses reports whether a request may have failed only because the process has stood still.
func (p *Monitor) Excuses(err error) bool {
	return request.Unanswered(err) && p.Standstill().Recovering()
}

// Set notes a problem, unless a standstill excuses it. It returns whether its cause is new, and
// should be logged.
func (p *Monitor) Set(topic string, err error) (news bool) {
	if p.Excuses(err) {
		return false
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	causes := p.byTopic[topic].causes
	news = causes.IsNew(err)
	p.byTopic[topic] = problem{err, time.Now(), causes}
	return news
}

// Clear removes a problem. It returns whether there was one.
func (p *Monitor) Clear(topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.byTopic[topic].err != nil
	delete(p.byTopic, topic)
	delete(p.blocked, topic)
	return was
}

// Problems ends the problems that have lapsed, and returns the others.
func (p *Monitor) Problems(a Activity) map[string]error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.forgetSettled(a)
	all := map[string]error{}
	for topic, s := range p.steps {
		if took := time.Since(s.began); took > s.patience && !p.Standstill().Explains(s.began.Add(s.patience)) {
			all[topic] = fmt.Errorf("%s has waited for %v: %s", s.what, took.Round(time.Second), BlockedAdvice)
		}
	}
	if refused := p.refusedAck.Load(); refused != nil && !p.lapsed("broker", refused.at, a) {
		all["broker"] = refused.err
	}
	for topic, found := range p.byTopic {
		if a.Running && p.lapsed(topic, found.at, a) {
			delete(p.byTopic, topic)
			p.ended = append(p.ended, topic)
		} else {
			all[topic] = found.err
		}
	}
	return all
}

// End removes a problem, and logs that if there was one.
func (p *Monitor) End(topic string) {
	if p.Clear(topic) {
		p.log.Info("a problem of the worker has ended", "problem", topic)
	}
}
