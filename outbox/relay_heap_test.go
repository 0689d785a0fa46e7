package outbox_test

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
)

// A sink confirms all messages, and keeps none.
type sink struct{ recorder }

func (*sink) Publish(context.Context, []*yekbar.Message) error { return nil }

func liveMiB() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc >> 20)
}

// Small messages let the relay's lists and batches grow. Then large ones follow.
func TestPublishedMessagesLeaveTheHeap(t *testing.T) {
	const small, large = 3000, 40
	const allowed, unrecorded = 6, 16 // MiB
	for name, keys := range map[string][]string{
		"no keys":   make([]string, small),
		"one key":   slices.Repeat([]string{"k"}, small),
		"many keys": many("k", small),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				p := l.pod(&sink{}, outbox.RelayConfig{})
				before := liveMiB()
				l.add(keys...)
				pass(10 * time.Second)
				p.let("settle", "fail")
				for _, key := range keys[:large] {
					tx := l.begin()
					l.to(tx, key, strings.Repeat("x", 1<<20))
					l.commit(tx)
					pass(200 * time.Millisecond)
				}
				pass(10 * time.Second)
				if live := liveMiB() - before - large; live > unrecorded+allowed { // the store has them, too
					t.Errorf("%d MiB are live while the results can't be recorded", live)
				}
				p.mend()
				l.drain(time.Minute)
				synctest.Wait() // the table is empty before the relay has the answer
				if live := liveMiB() - before; live > allowed {
					t.Errorf("%d MiB are live with an empty outbox", live)
				}
			})
		})
	}
}
