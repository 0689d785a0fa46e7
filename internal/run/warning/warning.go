// Package warning keeps the warnings of a consumer, a worker, a relay or an HTTP handler.
//
// A warning is logged once. While its cause lasts, the package minutes writes it to the
// database, where yekbar doctor and the console find it. It never makes its owner unhealthy.
package warning

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// A Warning is yekbar.Warning. Every viewer of the console sees its texts, so they contain
// nothing from a message. Such details go into the attributes of the log line.
type Warning = struct{ Text, Mend string }

// Lasts is how long the cause of an event counts as lasting; see [Set.Saw].
const Lasts = 24 * time.Hour

// EndsWithRestart closes the advice about an event whose repair needs no new release. The
// process can't see such a repair.
const EndsWithRestart = ". This warning ends with a restart, or a day after the last case"

// Unlogged is the logger for a warning whose owner writes a log line of its own.
var Unlogged = slog.New(slog.DiscardHandler)

// A Set has the warnings of one owner. The zero value is empty. It is safe for concurrent use.
type Set struct {
	mu     sync.Mutex
	logged []entry
	causes map[Warning]*Causes // of those that were raised with an error
}

type entry struct {
	Warning
	raised bool      // by Raise
	seen   time.Time // by Saw
}

// Raise warns of a state, such as a setting. The warning lasts until Clear. A nil log
// stands for slog.Default(). An error among attrs with a new cause is logged again.
func (s *Set) Raise(log *slog.Logger, w Warning, attrs ...any) {
	s.put(log, entry{Warning: w, raised: true}, attrs)
}

// Saw is Raise for an event, such as a message. The warning also ends if the event is not
// repeated within Lasts.
func (s *Set) Saw(log *slog.Logger, w Warning, attrs ...any) {
	s.put(log, entry{Warning: w, seen: time.Now()}, attrs)
}

func (s *Set) put(log *slog.Logger, e entry, attrs []any) {
	s.mu.Lock()
	known := s.replace(e)
	if !known {
		s.logged = append(s.logged, e)
	}
	newCause := e.raised && s.hasNewCause(e.Warning, attrs)
	s.mu.Unlock()
	if !known || newCause {
		write(log, e.Warning, attrs...)
	}
}

func (s *Set) hasNewCause(w Warning, attrs []any) bool {
	for _, a := range attrs {
		err, ok := a.(error)
		if !ok {
			continue
		}
		if s.causes == nil {
			s.causes = map[Warning]*Causes{}
		}
		s.causes[w] = cmp.Or(s.causes[w], new(Causes))
		return s.causes[w].IsNew(err)
	}
	return false
}

func (s *Set) replace(e entry) (known bool) {
	i := slices.IndexFunc(s.logged, func(old entry) bool { return old.Warning == e.Warning })
	if i >= 0 {
		s.logged[i] = e
	}
	return i >= 0
}

// Clear ends a warning. If it returns, it is not logged again.
func (s *Set) Clear(w Warning) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replace(entry{Warning: w})
}

// Keep is for a set that one repeated check fills: it raises the warnings found, and ends all
// others. A figure in a text may change, so a warning is logged only if its Mend is new.
// Keep returns those.
func (s *Set) Keep(log *slog.Logger, found []Warning) (fresh []Warning) {
	var next []entry
	s.mu.Lock()
	for i, w := range found {
		if slices.Contains(found[:i], w) {
			continue
		}
		next = append(next, entry{Warning: w, raised: true})
		if !hasMend(s.logged, w.Mend) {
			fresh = append(fresh, w)
		}
	}
	for _, old := range s.logged {
		if !hasMend(next, old.Mend) {
			next = append(next, entry{Warning: old.Warning})
		}
	}
	s.logged = next
	s.mu.Unlock()
	for _, w := range fresh {
		write(log, w)
	}
	return fresh
}

func hasMend(all []entry, mend string) bool {
	return slices.ContainsFunc(all, func(e entry) bool { return e.Mend == mend })
}

func write(log *slog.Logger, w Warning, attrs ...any) {
	cmp.Or(log, plain.Logger(slog.Default())).Warn(w.Text+": "+w.Mend, attrs...)
}

// All returns the warnings whose causes last, the oldest first.
func (s *Set) All() []Warning {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []Warning
	for _, e := range s.logged {
		if e.raised || time.Since(e.seen) < Lasts {
			all = append(all, e.Warning)
		}
	}
	return all
}
