package health

import (
	"fmt"
	"time"
)

// BlockedAdvice ends the error of a request that gets no answer.
const BlockedAdvice = "another transaction has a lock, or the server doesn't answer. yekbar doctor names long transactions"

// A step is work that becomes a problem if it takes longer than its patience.
type step struct {
	what     string
	began    time.Time
	patience time.Duration
}

// Watch begins a step, in place of the topic's last step. If the step takes longer than patience,
// it is a problem until [Monitor.Unwatch]. what names the step in the error.
func (m *Monitor) Watch(topic, what string, patience time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.steps[topic] = step{what: what, began: time.Now(), patience: patience}
}

// Unwatch ends the step of a topic.
func (m *Monitor) Unwatch(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.steps, topic)
}

// overdue returns an error if a step takes too long, and no standstill explains that.
func (m *Monitor) overdue(s step) error {
	took := time.Since(s.began)
	if took <= s.patience || m.Standstill().Explains(s.began.Add(s.patience)) {
		return nil
	}
	return fmt.Errorf("%s has waited for %v: %s", s.what, took.Round(time.Second), BlockedAdvice)
}
