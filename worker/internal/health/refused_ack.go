package health

import "time"

// A refusedAck is the last acknowledgement that the broker has refused, for example for lack of
// a right. It makes the worker unhealthy. Unlike an outage, its cause may never show in Receive.
type refusedAck struct {
	job Job
	err error
	at  time.Time
}

// AckRefused notes that the broker has refused to acknowledge a job.
func (m *Monitor) AckRefused(j Job, err error) {
	refused := &refusedAck{job: j, err: err, at: time.Now()}
	if m.refusedAck.Swap(refused) == nil {
		m.log.Warn("the broker refuses an acknowledgement; the worker tries again", "error", err)
	}
}

// AckTaken notes that the broker has taken the acknowledgement of a job.
func (m *Monitor) AckTaken(j Job, isUnsettled func(Job) bool) {
	last := m.refusedAck.Load()
	if last == nil {
		return
	}

	// While the refused job is tried again, only its own success counts. On Kafka, an Ack
	// behind an unfinished message succeeds without the broker.
	counts := last.job == j || !isUnsettled(last.job)
	if counts && m.refusedAck.CompareAndSwap(last, nil) {
		m.log.Info("the broker takes acknowledgements again")
	}
}
