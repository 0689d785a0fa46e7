package storetest

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
)

// recordAfter checks what lets only one of several relays note its destinations.
func recordAfter[Tx any](e *env[Tx]) {
	s := e.backend
	entry := yekbar.AuditEntry{Action: "note", Consumer: suite, MessageID: "subject", By: someone}

	var newest int64
	for round := 1; round <= 3; round++ {
		var calls sync.WaitGroup
		var writers atomic.Int64
		errs := make([]error, 4)
		for i := range errs {
			calls.Go(func() {
				written, err := retry(e.ctx, func() (bool, error) { return s.RecordAfter(e.ctx, entry, newest) })
				errs[i] = err
				if written {
					writers.Add(1)
				}
			})
		}
		calls.Wait()

		entries := e.audit(yekbar.AuditFilter{Consumer: suite})
		if err := errors.Join(errs...); err != nil || writers.Load() != 1 || len(entries) != round {
			e.Fatalf("round %d: %d calls have written, and there are %d entries; want one new entry. Error: %v", round, writers.Load(), len(entries), err)
		}
		newest = entries[0].ID
	}
}
