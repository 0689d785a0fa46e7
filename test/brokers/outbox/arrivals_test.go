package outbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker"
)

// arrivals are the messages that have arrived at a place, in the broker's order.
type arrivals struct {
	begin func() // begins to read; nil: reading has begun already
	mu    sync.Mutex
	all   []arrived
	err   error
}

type arrived struct{ key, text, id string }

func (a *arrivals) add(m arrived) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.all = append(a.all, m)
}

func (a *arrivals) list() ([]arrived, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]arrived(nil), a.all...), a.err
}

// receive reads a source until the test ends. After an outage it reads on.
func receive(t testing.TB, s broker.Source) *arrivals {
	t.Helper()
	a := &arrivals{}
	a.from(t, s)
	return a
}

func (a *arrivals) from(t testing.TB, s broker.Source) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		a.read(ctx, s)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		_ = s.Close(ctx) // its server may have been stopped
	})
}

func (a *arrivals) read(ctx context.Context, s broker.Source) {
	pause := time.NewTicker(20 * time.Millisecond)
	defer pause.Stop()
	for {
		ds, err := s.Receive(ctx, 50)
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, broker.ErrOutage):
			<-pause.C
			continue
		case err != nil:
			a.mu.Lock()
			a.err = err
			a.mu.Unlock()
			return
		}
		// Acknowledge side by side, as the worker does. A NATS server that was killed
		// doesn't answer for the deliveries that it has forgotten. One after the other,
		// those would take a whole lease.
		var acks sync.WaitGroup
		for _, d := range ds {
			m, err := d.Message()
			if err != nil {
				a.add(arrived{text: err.Error()})
				continue
			}
			a.add(arrived{m.OrderingKey, string(m.Payload), m.ID})
			acks.Go(func() { _ = d.Ack(ctx) }) // if it fails, the message arrives again as a repeat
		}
		acks.Wait()
	}
}

// serve takes webhooks.
func (a *arrivals) serve(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	a.add(arrived{r.Header.Get("ce-partitionkey"), string(text), r.Header.Get("ce-id")})
}

// check waits until want messages of each key have arrived. The messages of a key
// have the payloads 1, 2, … They must arrive in this order, apart from repeats. A
// repeat must have the same ID.
func (a *arrivals) check(t *testing.T, want map[string]int) {
	t.Helper()
	if a.begin != nil {
		a.begin()
	}
	total := 0
	for _, n := range want {
		total += n
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	var all []arrived
	// If a call of the reader fails, its messages come again only after their lease of
	// 30 s. So the wait ends after a minute without a new message.
	quiet, known, arrival := 0, 0, time.Now()
	for quiet < 10 && time.Since(arrival) < time.Minute {
		<-tick.C
		now, err := a.list()
		if err != nil {
			t.Fatal(err)
		}
		different := map[arrived]bool{}
		for _, m := range now {
			different[arrived{key: m.key, text: m.text}] = true
		}
		if quiet++; len(now) != len(all) || len(different) < total {
			quiet = 0
		}
		if len(different) > known {
			known, arrival = len(different), time.Now()
		}
		all = now
	}
	next, ids := map[string]int{}, map[string]string{}
	repeats := 0
	for _, m := range all {
		if m.text == "never" {
			t.Errorf("a message arrived whose transaction was rolled back")
			continue
		}
		name := m.key + " " + m.text
		if old, again := ids[name]; again {
			repeats++
			if old != m.id {
				t.Errorf("%s came with the IDs %s and %s", name, old, m.id)
			}
			continue
		}
		ids[name] = m.id
		if next[m.key]++; m.text != fmt.Sprint(next[m.key]) {
			t.Errorf("key %s: message %s arrived as number %d", m.key, m.text, next[m.key])
			return
		}
	}
	for key, n := range want {
		if next[key] != n {
			t.Errorf("key %s: %d messages arrived, want %d", key, next[key], n)
		}
	}
	t.Logf("%d messages, %d repeats", len(ids), repeats)
}
