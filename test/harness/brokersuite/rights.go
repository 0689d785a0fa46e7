package brokersuite

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// rightsTimeout limits each wait for the consequence of a changed right.
const rightsTimeout = 90 * time.Second

// A Right is one that a test takes from a user of a real server, and gives back.
type Right struct {
	// Take and Give return when the change is in effect.
	Take, Give func()
	// Topic is where the test's messages go.
	Topic string
}

func (r Right) messages(batch string) []*yekbar.Message {
	ms := make([]*yekbar.Message, 20)
	for i := range ms {
		ms[i] = &yekbar.Message{ID: fmt.Sprint(batch, "-", i), Topic: r.Topic, OrderingKey: fmt.Sprint("k-", i), Payload: []byte("x")}
	}
	return ms
}

// CheckWorker takes the right from a worker while its handlers run. The worker must become
// unhealthy without ending, and afterwards apply each message once. The publisher keeps its rights.
func (r Right) CheckWorker(t *testing.T, source broker.Source, publisher broker.Publisher) {
	var handlers sync.RWMutex
	w := StartWorker(t, source, memtest.New(), yekbar.Config{Scope: yekbar.ScopeGlobal}, func() {
		handlers.RLock()
		defer handlers.RUnlock()
	})

	var sent int64
	publish := func(batch string) {
		ms := r.messages(batch)
		sent += int64(len(ms))
		if err := publisher.Publish(t.Context(), ms); err != nil {
			t.Fatal(err)
		}
	}
	publish("before")
	w.Await(t, "the first messages", func() bool { return w.Stats().Applied == sent })

	func() {
		handlers.Lock()
		defer handlers.Unlock()
		received := w.Stats().Received
		publish("running")
		w.Await(t, "a running handler", func() bool { return w.Stats().Received > received })
		r.Take()
	}()
	publish("meanwhile")
	w.Await(t, "an unhealthy worker", func() bool { return w.Health() != nil })
	if await.Within(time.Second, func() bool { return w.Health() == nil }) {
		t.Error("the worker is healthy again without the right")
	}

	r.Give()
	publish("after")
	w.Await(t, "all messages", func() bool { return w.Stats().Applied == sent })

	// NATS takes acknowledgements before the client gets its answers again. They are not counted,
	// so only a later message shows that acknowledging works.
	acknowledged := w.Stats().Acked
	recovered := func() bool { return w.Health() == nil && w.Stats().Acked > acknowledged }
	w.Await(t, "a healthy worker", func() bool {
		publish(fmt.Sprint("later-", sent))
		return await.Within(time.Second, recovered)
	})
	if stats := w.Stats(); stats.Failed > 0 {
		t.Errorf("attempts were counted: %+v", stats)
	}
}

// CheckRelay takes the right from a relay. The relay must become unhealthy, count no attempt,
// and afterwards send each message. The source keeps its rights.
func (r Right) CheckRelay(t *testing.T, publisher broker.Publisher, source broker.Source) {
	w := StartWorker(t, source, memtest.New(), yekbar.Config{Scope: yekbar.ScopeGlobal}, nil)
	relay := StartRelay(t, publisher)

	var sent int64
	add := func(batch string) {
		ms := r.messages(batch)
		sent += int64(len(ms))
		relay.Add(t, ms...)
	}
	add("before")
	relay.Await(t, "the first messages", func() bool { return w.Stats().Applied == sent })

	r.Take()
	add("meanwhile")
	relay.Await(t, "an unhealthy relay", func() bool { return relay.Health() != nil })

	r.Give()
	add("after")
	relay.Await(t, "all messages, and a healthy relay", func() bool { return w.Stats().Applied == sent && relay.Health() == nil })
}

// CheckStart starts a worker without the right, which must end with an error.
func (r Right) CheckStart(t *testing.T, source broker.Source) {
	r.Take()
	defer r.Give()

	w := StartWorker(t, source, memtest.New(), yekbar.Config{Scope: yekbar.ScopeGlobal}, nil)
	await.True(t, rightsTimeout, "the worker's end", func() bool { return w.Err() != nil })
}

// Await waits for a state, and fails the test if Run ends before.
func (r *Running) Await(t testing.TB, state string, reached func() bool) {
	t.Helper()
	await.True(t, rightsTimeout, state, func() bool { return r.Err() != nil || reached() })
	if err := r.Err(); err != nil {
		t.Fatalf("while waiting for %s, Run ended: %v", state, err)
	}
}
