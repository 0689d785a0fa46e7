package operate

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar/internal/storage/erasure"
)

// tracePages is how many traces of an ordering key are kept in memory, in pages of a selection. Each
// further part costs another search of whole tables.
const tracePages = 4

// findKey chooses the traces of an ordering key that are erased first, and counts the others.
//
// These are the newest pending ones. A copy in the audit log is chosen only together with all pending
// traces: erasing it also erases its message, which could let later messages of the key run.
func (s *eraseSearch) findKey(ctx context.Context) error {
	most := tracePages * s.o.pageSize
	var pending, others []numberedTrace
	read, readPending := 0, 0
	err := s.eraser.Search(ctx, s.Query, func(t erasure.Trace) {
		if !s.covers(t) {
			return
		}

		read++
		if t.Pending == "" {
			others = appendUpTo(others, numberedTrace{t, read}, most)
			return
		}
		readPending++
		pending = appendUpTo(pending, numberedTrace{t, read}, most)
	})
	if err != nil {
		return err
	}

	s.morePending = readPending - len(pending)
	if s.morePending > 0 {
		others = nil
	}
	kept := slices.Concat(pending, others)
	s.more = read - len(kept)

	slices.SortFunc(kept, func(a, b numberedTrace) int { return a.number - b.number })
	for _, t := range kept {
		s.add(t.Trace, true)
	}
	s.chosen = s.found
	return nil
}

// A numberedTrace knows its place in the order of a search.
type numberedTrace struct {
	erasure.Trace
	number int
}

// appendUpTo appends a trace, and drops the first one if the list is full.
func appendUpTo(list []numberedTrace, t numberedTrace, most int) []numberedTrace {
	if len(list) == most {
		list = list[1:]
	}
	return append(list, t)
}
