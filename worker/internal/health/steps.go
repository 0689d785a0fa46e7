package health

import (
	"time"
)

const BlockedAdvice = "another transaction has a lock, or the server doesn't answer. yekbar doctor names long transactions"

// A step is work that becomes a problem if it takes longer than its patience.
type step struct {
	what     string
	began    time.Time
	patience time.Duration
}

// Watch begins a step, in place of the topic's last one.
func (p *Monitor) Watch(topic, what string, patience time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps[topic] = step{what, time.Now(), patience}
}

func (p *Monitor) Unwatch(topic string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.steps, topic)
}
