package worker

import (
	"slices"
	"time"
)

// A refusedAck is the last acknowledgement that the broker has refused, for example for lack of
// a right. It makes the worker unhealthy. Unlike an outage, its cause may never show in Receive.
type refusedAck struct {
	job *job
	err error
	at  time.Time
}

// noteAck is called with the result of each Ack.
func (w *Worker) noteAck(j *job, err error) {
	last := w.health.refusedAck.Load()
	switch {
	case err == nil && last != nil:
		// While the refused job is tried again, only its own success counts. On Kafka, an Ack
		// behind an unfinished message succeeds without the broker.
		counts := last.job == j || !slices.Contains(w.jobs.all(), last.job)
		if counts && w.health.refusedAck.CompareAndSwap(last, nil) {
			w.log.Info("the broker takes acknowledgements again")
		}
	case err != nil && !nothingToSettle(err) && !unanswered(err):
		if w.health.refusedAck.Swap(&refusedAck{j, err, time.Now()}) == nil {
			w.log.Warn("the broker refuses an acknowledgement; the worker tries again", "error", err)
		}
	}
}
