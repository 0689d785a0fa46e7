package nats

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The sizes of TestLargeMessagesUnderAMemoryCap, in bytes.
const (
	largePayload  = 8 << 20
	handlerMemory = 51 << 20
	memoryCap     = 128 << 20
)

// TestLargeMessagesUnderAMemoryCap has messages that fit into a process one at a time, but not side
// by side. None of them may be blamed for the crashes.
func TestLargeMessagesUnderAMemoryCap(t *testing.T) {
	servers.Long(t)
	if testrun.Race() {
		t.Skip("the race detector multiplies the memory: run make test-long PART=newest")
	}
	const messages = 24

	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{"max_payload": "9MB"}})
	p := newWorkerFixture(t, "pgxstore", newSubscription(t, server.URL(), 2*time.Second))
	p.config.Timeout = time.Minute
	p.config.CapsMemory = true
	for i := range messages {
		p.publish(&yekbar.Message{ID: fmt.Sprint("m-", i+1), Payload: make([]byte, largePayload)})
	}

	p.startProcess()
	kills := p.waitRestarting(5*time.Minute, 2*messages, func() bool { return len(p.effects())+len(p.held()) == messages })
	t.Logf("%d processes were killed", kills)

	if kills == 0 {
		t.Error("no process has reached the cap")
	}
	for _, h := range p.held() {
		t.Errorf("%s is %s as %s", h.MessageID, h.State, h.Reason)
	}
	for id, n := range p.effects() {
		if n != 1 {
			t.Errorf("%s took effect %d times", id, n)
		}
	}
}

// useMemory is a handler that needs handlerMemory for a while.
func useMemory(ctx context.Context, m *yekbar.Message, exec func(string) error) error {
	work := make([]byte, handlerMemory)
	for i := 0; i < len(work); i += os.Getpagesize() {
		work[i] = 1
	}
	defer runtime.KeepAlive(work)

	select {
	case <-time.After(300 * time.Millisecond):
		return exec(insertEffect(m))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// killAboveCap kills this process when its own resident memory exceeds memoryCap, as a container's
// limit does. It needs no rights, unlike a cgroup.
func killAboveCap(ctx context.Context) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for ; ctx.Err() == nil; <-tick.C {
		pages, err := os.ReadFile("/proc/self/statm")
		if err != nil {
			panic(err)
		}
		var all, resident, ofFiles int
		if _, err := fmt.Sscan(string(pages), &all, &resident, &ofFiles); err != nil {
			panic(err)
		}

		if (resident-ofFiles)*os.Getpagesize() > memoryCap {
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		}
	}
}
