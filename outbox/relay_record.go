package outbox

import (
	"context"
	"slices"
	"time"
)

const (
	// maxRecordBatch is how many results are recorded at once.
	maxRecordBatch = 4000
	// maxWaitingResults is how many results may wait for that. With more the relay
	// reads no new rows.
	maxWaitingResults = 5 * maxRecordBatch
	// maxWaitingResultBytes is the same limit for the bytes of their rows.
	maxWaitingResultBytes = bytesInMemory / 4
)

// addResult lets a result wait until it is recorded.
func (l *loop) addResult(s Settled) {
	l.resultBytes += s.Size
	l.results = append(l.results, s)
}

// record writes results into the table, one call at a time. Results that come
// meanwhile go with the next one.
func (l *loop) record() {
	if l.recording || len(l.results) == 0 {
		return
	}
	l.recording = true
	n := min(len(l.results), maxRecordBatch)
	batch := slices.Clone(l.results[:n])
	l.results = shift(l.results, n)
	l.call(func() func() {
		var lost int
		err := l.ask(callSettle, func(ctx context.Context) (err error) {
			lost, err = l.queue.Settle(ctx, batch, l.config.Keep > 0)
			return err
		})
		return func() {
			l.recording = false
			if !l.answered(callSettle, err) {
				l.results = append(batch, l.results...)
				return
			}
			if lost > 0 && !l.health.standstill().Recovering() {
				l.config.Logger.Warn("yekbar/outbox: some results were not recorded: the relay's lease had ended, or a person had changed the messages", "relay", l.config.Name, "messages", lost)
			}
			for _, s := range batch {
				l.resultBytes -= s.Size
				if l.fetching {
					l.finished = append(l.finished, s)
				} else {
					l.forgetRecorded(s)
				}
				switch {
				case !s.Sent:
					l.wakeBy(time.Now().Add(s.Next))
				case s.Attempts > 0: // its key may wait for it
					l.wakeBy(time.Now())
				}
			}
		}
	})
}

// forgetRecorded forgets a message whose result is recorded. If a fetch was running
// then, this waits until it has ended, for the fetch may have listed the row.
func (l *loop) forgetRecorded(s Settled) {
	key := s.Message.OrderingKey
	if e := l.entries[s.Position]; e != nil && e.dueAgain && key == "" { // a key is read again below
		e.to.rewind(s.Position)
	}
	delete(l.entries, s.Position)
	if s.Sent || key == "" {
		return
	}
	l.failing[key]--
	if l.failing[key] > 0 {
		return
	}
	delete(l.failing, key)
	if time.Now().Before(l.lateWakeUntil) {
		// Its key's rows may be released unnoticed. Then the next row of the key must not
		// rely on their being read.
		l.leftInTable = positions{}
	}
	if lane := l.lanes[s.Lane.Number]; lane != nil && !lane.leaving {
		l.readAgain(key, lane.Lane, 0)
	}
}
