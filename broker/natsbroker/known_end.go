package natsbroker

import (
	"fmt"
	"strings"
	"sync"
	"time"
)

// An endMark names a message that the stream has had.
type endMark struct {
	stream   int64 // when the stream was created, in Unix microseconds
	sequence uint64
	storedAt time.Time
}

const (
	endMarkPrefix = "; end "
	endMarkFormat = "%d %d %d"
)

// endOf returns the mark of the stream's last message.
func endOf(now snapshot) endMark {
	state := now.stream.State
	if state.LastTime.IsZero() {
		return endMark{stream: now.stream.Created.UnixMicro()}
	}
	return endMark{stream: now.stream.Created.UnixMicro(), sequence: state.LastSeq, storedAt: state.LastTime}
}

// appliesTo reports whether the mark is about the stream of a snapshot.
func (m endMark) appliesTo(now snapshot) bool {
	return m.stream == now.stream.Created.UnixMicro() && m.sequence > 0
}

// A knownEnd is the last message that the stream is known to have had. After a sign that the server
// may have restarted, it is in doubt until checkEnd has compared it with the stream. It outlasts the
// process in the bookmark. It is safe for concurrent use.
type knownEnd struct {
	mu        sync.Mutex
	mark      endMark
	doubts    int // since the last check
	checkedAt time.Time
}

func (e *knownEnd) doubt() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.doubts++
}

// noteSnapshot moves the mark to the stream's end, unless that would erase the evidence of a loss.
// earlier was read before now, or is the same snapshot.
func (e *knownEnd) noteSnapshot(earlier, now snapshot) {
	if now.streamUnknown() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()

	sameStream := earlier.created() == now.created()
	lastSeq := now.stream.State.LastSeq
	if sameStream && max(earlier.passed(), earlier.stream.State.LastSeq) > lastSeq {
		e.doubts++
	}

	end := endOf(now)
	if e.doubts == 0 && (end.stream != e.mark.stream || end.sequence > e.mark.sequence) {
		e.mark = end
	}
}

// noteDelivery moves the mark to a delivered message. That erases no evidence, because no message
// is requested while the end is in doubt.
func (e *knownEnd) noteDelivery(sequence uint64, storedAt time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()

	// An older message may have come from a deleted stream of the same name.
	if sequence > e.mark.sequence && storedAt.UnixMicro() > e.mark.stream {
		e.mark.sequence = sequence
		e.mark.storedAt = storedAt
	}
}

func (e *knownEnd) read() (known endMark, inDoubt bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mark, e.doubts > 0
}

// beginCheck returns the mark, and the number of doubts for endCheck.
func (e *knownEnd) beginCheck() (known endMark, doubts int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.doubts > 0 {
		e.checkedAt = time.Now()
	}
	return e.mark, e.doubts
}

// endCheck replaces the mark. Doubts that have come up during the check remain.
func (e *knownEnd) endCheck(doubts int, end endMark) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.doubts -= doubts
	e.mark = end
}

func (e *knownEnd) checkedWithin(d time.Duration) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return time.Since(e.checkedAt) < d
}

// bookmark returns the mark as a part of the source's bookmark.
func (e *knownEnd) bookmark() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mark.sequence == 0 {
		return ""
	}
	return endMarkPrefix + fmt.Sprintf(endMarkFormat, e.mark.stream, e.mark.sequence, e.mark.storedAt.UnixNano())
}

// LoadBookmark is for the worker: see broker.LossWatch.
func (s *Source) LoadBookmark(bookmark string) { s.end.load(bookmark) }

// load goes back to the mark of an earlier process. The server may have restarted since.
func (e *knownEnd) load(bookmark string) {
	var stored endMark
	var nanoseconds int64
	_, text, _ := strings.Cut(bookmark, endMarkPrefix)
	if _, err := fmt.Sscanf(text, endMarkFormat, &stored.stream, &stored.sequence, &nanoseconds); err != nil {
		return // the bookmark has no mark
	}
	stored.storedAt = time.Unix(0, nanoseconds)

	e.mu.Lock()
	defer e.mu.Unlock()
	if stored.sequence != e.mark.sequence || !stored.storedAt.Equal(e.mark.storedAt) {
		e.mark = stored
		e.doubts++
	}
}
