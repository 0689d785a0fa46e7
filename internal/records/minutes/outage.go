package minutes

import (
	"reflect"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// An outage hits all writers of a store: the database is down, or the table or a right is missing.
// The first writer that notices it logs it for all. Often that is the only line, because an idle
// worker tries no message.
type outage struct {
	first  *Writer
	logged time.Time
	causes warning.Causes
}

var (
	outagesMu sync.Mutex
	outages   = map[any]*outage{} // by outageKey
)

// outageKey is the store, unless that can't be the key of a map.
func (w *Writer) outageKey() any {
	if reflect.ValueOf(w.store).Comparable() {
		return w.store
	}
	return w
}

// noteOutage returns a function that logs the outage, or nil if its cause is known.
func (w *Writer) noteOutage(line string, err error) (log func()) {
	outagesMu.Lock()
	defer outagesMu.Unlock()

	o := outages[w.outageKey()]
	if o == nil {
		o = &outage{first: w, logged: time.Now()}
		outages[w.outageKey()] = o
	}
	if !o.causes.IsNew(err) {
		return nil
	}
	return func() { w.log.Warn(line, "error", err) }
}

// endOutage returns a function that logs the end of the outage, or nil unless w has logged its beginning.
func (w *Writer) endOutage() (log func()) {
	outagesMu.Lock()
	defer outagesMu.Unlock()

	o := outages[w.outageKey()]
	if o == nil || o.first != w {
		return nil
	}
	delete(outages, w.outageKey())
	return func() {
		w.log.Info("the database answers again; the statistics are written", "after", time.Since(o.logged))
	}
}
