package health

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/worker/internal/operatorpause"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A Monitor has the present problems of a worker, by topic. It is safe for concurrent use.
type Monitor struct {
	// Patience is how long a running worker's own requests may go without an answer. They may wait
	// for the connection or the locks of a handler.
	Patience time.Duration

	consumer      string
	log           *slog.Logger
	operatorPause *operatorpause.State // its regular query shows whether the database answers

	standstill atomic.Pointer[standstill.Watch]
	refusedAck atomic.Pointer[refusedAck] // nil while the broker takes acknowledgements

	mu           sync.Mutex
	byTopic      map[string]problem
	lapsedTopics []string             // for TakeLapsed
	steps        map[string]step      // the running step of each topic
	blockedSince map[string]time.Time // since when every try of a topic has been blocked
	unanswered   unansweredCalls

	// These fields belong to the topic "hold".
	unheld            map[Job]bool // the jobs whose messages could not be stored
	doneAtHoldFailure int64        // Activity.Done at the last failure
}

// A Job identifies a message in the worker. The monitor only compares it with other jobs.
type Job any

type problem struct {
	err    error
	seenAt time.Time // the last time
	causes warning.Causes
}

// New returns a monitor without problems.
func New(consumer string, handlerTimeout time.Duration, operatorPause *operatorpause.State, log *slog.Logger) *Monitor {
	return &Monitor{
		Patience:      request.Timeout + max(request.Timeout, handlerTimeout),
		consumer:      consumer,
		log:           log,
		operatorPause: operatorPause,
		byTopic:       map[string]problem{},
		steps:         map[string]step{},
		blockedSince:  map[string]time.Time{},
		unheld:        map[Job]bool{},
	}
}

// Set notes a problem, unless a standstill excuses it. shouldLog says that its cause is new.
func (m *Monitor) Set(topic string, err error) (shouldLog bool) {
	if m.Excuses(err) {
		return false
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	causes := m.byTopic[topic].causes
	shouldLog = causes.IsNew(err)
	m.byTopic[topic] = problem{err: err, seenAt: time.Now(), causes: causes}
	return shouldLog
}

// Clear removes the problem of a topic, and reports whether the topic had a problem.
func (m *Monitor) Clear(topic string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	hadProblem := m.byTopic[topic].err != nil
	delete(m.byTopic, topic)
	delete(m.blockedSince, topic)
	return hadProblem
}

// End is like [Monitor.Clear], but logs the problem's end.
func (m *Monitor) End(topic string) {
	if m.Clear(topic) {
		m.log.Info("a problem of the worker has ended", "problem", topic)
	}
}

// Problems ends the problems that have lapsed, and returns the others by topic.
func (m *Monitor) Problems(a Activity) map[string]error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetSettled(a)

	all := map[string]error{}
	for topic, s := range m.steps {
		if err := m.overdue(s); err != nil {
			all[topic] = err
		}
	}

	if refused := m.refusedAck.Load(); refused != nil && !m.lapsed("broker", refused.at, a) {
		all["broker"] = refused.err
	}

	if err := m.unanswered.problem(); err != nil {
		all["destination"] = err
	}

	for topic, p := range m.byTopic {
		if a.Running && m.lapsed(topic, p.seenAt, a) {
			delete(m.byTopic, topic)
			m.lapsedTopics = append(m.lapsedTopics, topic)
			continue
		}
		all[topic] = p.err
	}
	return all
}

// UseStandstill sets the watch that notices standstills of the process. Worker.Run calls it first.
func (m *Monitor) UseStandstill(w *standstill.Watch) { m.standstill.Store(w) }

// Standstill returns the watch that notices standstills of the process.
func (m *Monitor) Standstill() *standstill.Watch { return m.standstill.Load() }

// Excuses reports whether a request may have failed only because the process has stood still.
func (m *Monitor) Excuses(err error) bool {
	return request.Unanswered(err) && m.Standstill().Recovering()
}
