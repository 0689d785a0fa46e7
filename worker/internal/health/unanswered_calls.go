package health

import "time"

// unansweredCalls says that the worker of an effect has paused itself because its calls get no
// answer. Such calls may have arrived, so they are no outage. But the destination is at fault.
type unansweredCalls struct {
	err   error
	until time.Time // the problem lapses unless another call fails by then
}

// SetUnansweredCalls reports err as the problem of the destination. Nil ends that problem.
func (m *Monitor) SetUnansweredCalls(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unanswered = unansweredCalls{err: err, until: time.Now().Add(QuietFor + m.Patience)}
}

// UnansweredCalls returns the error of [Monitor.SetUnansweredCalls], unless it has lapsed.
func (m *Monitor) UnansweredCalls() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unanswered.problem()
}

func (u unansweredCalls) problem() error {
	if time.Now().After(u.until) {
		return nil
	}
	return u.err
}
