package outbox

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

const (
	// maxRecordBatch is how many results one call of Settle records.
	maxRecordBatch = 4000

	// The relay reads no new rows while this many results wait to be recorded, or while their
	// rows have this many bytes.
	maxWaitingResults     = 5 * maxRecordBatch
	maxWaitingResultBytes = bytesInMemory / 4
)

// addResult lets a result wait until it is recorded.
func (l *loop) addResult(s outboxtable.Settled) {
	l.resultBytes += s.Size
	l.results = append(l.results, s)
}

// record starts a call of Settle, which writes results into the table. One call runs at a time.
// Results that come meanwhile go with the next call.
//
// Until Settle commits, only this process knows that a message was sent. If the process dies
// first, the next relay publishes the message again.
func (l *loop) record() {
	if l.recording || len(l.results) == 0 {
		return
	}

	n := min(len(l.results), maxRecordBatch)
	batch := slices.Clone(l.results[:n])
	l.results = shift(l.results, n)

	l.recording = true
	l.call(func() func() {
		var lost int
		err := l.ask(callSettle, func(ctx context.Context) (err error) {
			lost, err = l.queue.Settle(ctx, batch, l.config.Keep > 0)
			return err
		})

		return func() {
			l.recording = false
			if !l.answered(callSettle, err) {
				// The entries stay in memory, so this relay doesn't publish them again while
				// it repeats the call.
				l.results = append(batch, l.results...)
				return
			}
			l.handleRecorded(batch, lost)
		}
	})
}

// handleRecorded follows a call of Settle that succeeded. lost is how many results the table
// did not take.
func (l *loop) handleRecorded(batch []outboxtable.Settled, lost int) {
	if lost > 0 && !l.health.standstill().Recovering() {
		l.config.Logger.Warn("yekbar/outbox: some results were not recorded: the relay's lease had ended, or a person had changed the messages",
			"relay", l.config.Name, "messages", lost)
	}

	for _, s := range batch {
		l.resultBytes -= s.Size

		// A running fetch may have listed the row before its result was recorded. Without its
		// entry the row would look new, and be published again. So the entry stays until endFetch.
		if l.fetching {
			l.finished = append(l.finished, s)
		} else {
			l.forgetRecorded(s)
		}

		switch {
		case !s.Sent:
			l.wakeBy(time.Now().Add(s.Next))
		case s.Attempts > 0:
			// A retry has succeeded. The later rows of its key may wait for Wake to release them.
			l.wakeBy(time.Now())
		}
	}
}

// forgetRecorded removes a row from memory after its result was recorded.
func (l *loop) forgetRecorded(s outboxtable.Settled) {
	key := s.Message.OrderingKey

	// If Wake has released the row for its retry already, the scan must go back to the row. A row
	// with an ordering key doesn't need the scan: resumeKey reads its key again.
	e := l.entries[s.Position]
	dueAgain := e != nil && e.dueAgain
	if dueAgain && key == "" {
		e.to.rewind(s.Position)
	}
	delete(l.entries, s.Position)

	if !s.Sent && key != "" {
		l.resumeKey(key, s.Lane.Number)
	}
}

// resumeKey counts a failure of a key as recorded. After the last such failure the key is read
// again, because the table now knows which of its rows are held back.
func (l *loop) resumeKey(key string, laneNumber int) {
	l.failing[key]--
	if l.failing[key] > 0 {
		return
	}
	delete(l.failing, key)

	// A late call of Wake may release the key's rows unnoticed, and then no fetch is planned for
	// them. They must not count as known, or the next row of the key would overtake them.
	if time.Now().Before(l.lateWakeUntil) {
		l.leftInTable = positions{}
	}

	if lane := l.lanes[laneNumber]; lane != nil && !lane.leaving {
		l.readAgain(key, lane.Lane, 0)
	}
}
