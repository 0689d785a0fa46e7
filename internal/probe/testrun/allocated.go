package testrun

import "runtime"

// Allocated returns how many bytes the process allocates while f runs. The test must not be
// parallel.
//
// Under the race detector it returns a third of them: the compiler then makes more copies,
// and sync.Pool drops items on purpose.
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	n := after.TotalAlloc - before.TotalAlloc
	if Race() {
		return n / 3
	}
	return n
}
