package brokersuite

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

// resources counts what a process has open.
type resources struct{ goroutines, sockets int }

func (r resources) String() string {
	return fmt.Sprintf("%d goroutines, %d sockets", r.goroutines, r.sockets)
}

func countResources() resources { return resources{runtime.NumGoroutine(), countSockets()} }

// measureResources waits up to 10 s until the process has no more open than want
// or, if want is nil, until the numbers stay the same for a quarter of a second.
func measureResources(want *resources) resources {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	last, same := countResources(), 0
	for range 200 {
		if want != nil && last.goroutines <= want.goroutines && last.sockets <= want.sockets {
			break
		}
		<-tick.C
		now := countResources()
		if now != last {
			same = 0
		} else if same++; want == nil && same == 5 {
			break
		}
		last = now
	}
	return last
}

// countSockets returns the number of the process's sockets, or 0 if the system has
// no /proc.
func countSockets() (n int) {
	const fds = "/proc/self/fd"
	entries, err := os.ReadDir(fds)
	if err != nil {
		return 0
	}
	for _, e := range entries {
		// Readlink fails if the file was closed meanwhile.
		if to, err := os.Readlink(fds + "/" + e.Name()); err == nil && strings.HasPrefix(to, "socket:") {
			n++
		}
	}
	return n
}
