// Package allocated lets tests measure memory. Such a test must not be parallel.
package allocated

import (
	"runtime"

	"github.com/yekbar-go/yekbar/internal/testrun"
)

// By returns how many bytes the process allocates while f runs.
//
// Under the race detector it returns a third of them: the compiler then makes more copies,
// and sync.Pool drops items on purpose.
func By(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	n := after.TotalAlloc - before.TotalAlloc
	if testrun.Race() {
		return n / 3
	}
	return n
}
