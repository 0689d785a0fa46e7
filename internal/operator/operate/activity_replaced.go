package operate

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/internal/records/minutes"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A killed worker leaves no last word, and its silence counts only after a minute. A service
// that is killed and restarted again and again would seem to have many workers.

// overdueAfter is when the next row of a running worker is late.
const overdueAfter = minutes.Every + 5*time.Second

// replaced reports whether a worker has most likely ended: another one has started since its last
// row, and it has missed a write or its process is gone. peers has the last row of each worker.
func replaced(now time.Time, last storage.WorkerMinute, peers []storage.WorkerMinute) bool {
	hasSuccessor := slices.ContainsFunc(peers, func(p storage.WorkerMinute) bool { return p.StartedAt.After(last.SeenAt) })
	if !hasSuccessor {
		return false
	}
	overdue := last.State != minutes.OnDemand && now.Sub(last.SeenAt) > overdueAfter
	return overdue || processIsGone(last)
}

// processIsGone reports whether a row was written on this machine, by a process that has ended.
func processIsGone(row storage.WorkerMinute) bool {
	id := minutes.SetupOf(row).Process
	if host, err := os.Hostname(); err != nil || host != row.Host || id <= 0 {
		return false
	}

	process, err := os.FindProcess(id)
	if err != nil {
		return false
	}
	defer process.Release() //nolint:errcheck // it only frees a handle

	// The signal 0 is not delivered. It only asks whether the process exists.
	return errors.Is(process.Signal(syscall.Signal(0)), os.ErrProcessDone)
}
