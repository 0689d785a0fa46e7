package outbox

import (
	"context"
	"fmt"
)

// An Inspected relay lets a test check its state while it runs.
type Inspected struct{ l *loop }

func Inspect(r *Relay) Inspected { return Inspected{newLoop(r)} }

func (i Inspected) Run(ctx context.Context) error { return i.l.run(ctx) }

// Problems returns what is wrong with the relay's state. idle says that no
// message is left to send.
func (i Inspected) Problems(idle bool) []string {
	found := make(chan []string)
	i.l.events <- func() { found <- i.l.problems(idle) }
	return <-found
}

func (l *loop) problems(idle bool) (problems []string) {
	report := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	equal := func(what string, got, want int) {
		if got != want {
			report("%s: %d, want %d", what, got, want)
		}
	}
	waiting := 0
	for _, d := range l.destinations {
		rows, bytes, ready := 0, 0, 0
		count := func(e *entry) {
			rows, bytes = rows+1, bytes+e.Size
			if l.entries[e.Position] != e {
				report("position %d waits for %s, and is not among the entries", e.Position, d.name)
			}
		}
		for _, e := range d.keyless {
			count(e)
		}
		for _, e := range l.unread {
			if e.to == d && e.sequence == nil && l.entries[e.Position] == e {
				count(e)
			}
		}
		for key, s := range d.sequences {
			for i, e := range s.entries {
				count(e)
				if i > 0 && s.entries[i-1].Position >= e.Position {
					report("%s for %s is out of order", key, d.name)
				}
			}
			if s.ready {
				ready++
			}
			if len(s.entries) > 0 && s.entries[0].complete && !s.ready && !s.publishing {
				report("nobody publishes %s for %s", key, d.name)
			}
			if l.needsFetch(s) && !s.inFetchQueue && !s.fetching {
				report("nobody reads the rest of %s for %s", key, d.name)
			}
			if s.awaits != nil && (!s.awaits.unavailable() || s.awaits.firstLeft == 0 || s.awaits.firstLeft > s.readTo+1) {
				report("%s for %s waits in vain for a topic", key, d.name)
			}
			if len(s.entries) == 0 && !s.publishing && !s.moreInTable {
				report("%s for %s is remembered for nothing", key, d.name)
			}
		}
		equal("sequences ready for "+d.name, len(d.ready), ready)
		equal("rows in memory for "+d.name, d.rows, rows)
		equal("bytes in memory for "+d.name, d.bytes, bytes)
		waiting += rows
		if idle {
			equal("calls for "+d.name, d.calls, 0)
			equal("sequences for "+d.name, len(d.sequences), 0)
		}
	}
	publishing := 0
	for _, n := range l.publishing {
		publishing += n
	}
	if !l.recording {
		equal("entries", len(l.entries), waiting+publishing+len(l.results)+len(l.finished))
	}
	if idle {
		equal("entries", len(l.entries), 0)
		equal("bytes of results", l.resultBytes, 0)
		equal("failing keys", len(l.failing), 0)
	}
	return problems
}

// SetProgram lets a relay be that of another program.
func SetProgram(r *Relay, program string) { r.program = program }
