package functions_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/stack"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

type (
	tx      = *memstore.Tx
	message = yekbar.Message
)

// A lab runs parts of Yekbar in memory and in virtual time, and collects all that a person would see.
type lab struct {
	*testing.T
	store  *memtest.Store
	broker *membroker.Broker
	fault  string        // what trap does: "panic", "hang" or nothing
	ended  chan struct{} // ends a hang

	mu      sync.Mutex
	reports []string // logs, and the errors that callers got
	done    []string // the work that has taken effect
	workers []*worker.Worker
}

// outcome runs a use for 20 minutes. It returns the reports, and the work as "done: [a b]".
func outcome(t *testing.T, fault string, use func(*lab)) (text string) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{T: t, store: memtest.New(), broker: membroker.New(membroker.Config{Capabilities: membroker.Typical()}), fault: fault, ended: make(chan struct{})}
		defer close(l.ended)
		slog.SetDefault(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn})))

		go func() {
			defer l.reportPanic()
			use(l)
		}()
		<-time.After(20 * time.Minute)
		synctest.Wait()
		text = l.summary()
	})
	return text
}

// trap stands for the bug in a user's function. Reports must name it as the place.
func (l *lab) trap() {
	switch l.fault {
	case "panic":
		panic("a bug")
	case "hang":
		<-l.ended
	}
}

// reportPanic does what net/http or the runtime does with a panic that reaches the user's own call.
func (l *lab) reportPanic() {
	if v := recover(); v != nil { //nolint:revive // reportPanic is deferred
		l.report("the caller got a panic at ", stack.Parse(debug.Stack()).Place())
	}
}

func (l *lab) Write(line []byte) (int, error) {
	l.report(string(line))
	return len(line), nil
}

func (l *lab) report(parts ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reports = append(l.reports, fmt.Sprint(parts...))
}

func (l *lab) check(err error) {
	if err != nil {
		l.report(err)
	}
}

func (l *lab) did(work string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done = append(l.done, work)
}

func (l *lab) summary() string {
	l.mu.Lock()
	defer l.mu.Unlock()

	lines := slices.Clone(l.reports)
	for _, w := range l.workers {
		if err := w.Health(); err != nil {
			lines = append(lines, "unhealthy: "+err.Error())
		}
	}
	booked, _ := l.store.Get("booked")
	done := append(strings.Fields(string(booked)), l.done...)
	slices.Sort(done)
	return strings.Join(append(lines, fmt.Sprint("done: ", done)), "\n")
}

// run runs a worker or a relay until the test ends.
func (l *lab) run(part worker.Runner) {
	if w, ok := part.(*worker.Worker); ok {
		l.mu.Lock()
		l.workers = append(l.workers, w)
		l.mu.Unlock()
	}
	stopped := make(chan struct{})
	l.Cleanup(func() { <-stopped })
	go func() {
		defer close(stopped)
		l.check(part.Run(l.Context()))
	}()
}

// event returns a message. name is what book books, and headers are names and values in turn.
func event(name, id, payload string, headers ...string) *message {
	m := &message{Topic: "orders", Subject: name, ID: id, Payload: []byte(payload)}
	for pair := range slices.Chunk(headers, 2) {
		m.Header.Add(pair[0], pair[1])
	}
	return m
}

func typed(messageType string, m *message) *message {
	m.Type = messageType
	return m
}

// events returns n messages with their own IDs, and the transport's type "event".
func events(n int, payload string) (all []*message) {
	for i := range n {
		all = append(all, typed("event", event("", strconv.Itoa(i), payload)))
	}
	return all
}

func book(_ context.Context, tx tx, m *message) error {
	booked, _ := tx.Get("booked")
	return tx.Put("booked", append(booked, " "+m.Subject...))
}

var onlyPaid = yekbar.ByType(map[string]yekbar.Handler[tx]{"paid": book, "": yekbar.Ignore[tx]})

var oneByOne = worker.Config{Concurrency: 1, SingleProcess: true, MaxAttempts: 2, NoMinutes: true}

// consume has a worker give messages to a handler. Without messages, it sends an ordinary one.
func (l *lab) consume(h yekbar.Handler[tx], c yekbar.Config, ms ...*message) {
	l.work(must.Get(yekbar.NewConsumer("shop", l.store, h, c)), oneByOne, ms...)
}

func (l *lab) work(p worker.Processor, c worker.Config, ms ...*message) {
	if len(ms) == 0 {
		ms = append(ms, event("a", "1", "{}"))
	}
	l.check(l.broker.Publisher().Publish(l.Context(), ms))
	l.run(must.Get(worker.New(l.broker.Source("orders"), p, c)))
}

func (l *lab) call(_ context.Context, c *effect.Call) ([]byte, error) {
	l.did(string(c.Payload))
	return nil, nil
}

// perform plans an effect for each payload, and starts their worker.
func (l *lab) perform(do effect.DoFunc, c effect.Config, payloads ...string) {
	e := must.Get(effect.New("charge", l.store, do, nil, c))
	for _, payload := range payloads {
		l.check(l.store.InTx(l.Context(), func(ctx context.Context, tx tx) error { return e.Plan(ctx, tx, &message{Payload: []byte(payload)}) }))
	}
	l.run(must.Get(e.Worker(oneByOne)))
}

// ask makes a call whose first answer is lost. arrives says whether that call takes effect.
func (l *lab) ask(arrives bool, ask func(context.Context, *effect.Call) ([]byte, bool, error)) {
	var repeated atomic.Bool
	l.perform(func(ctx context.Context, c *effect.Call) ([]byte, error) {
		if repeated.Swap(true) {
			return l.call(ctx, c)
		}
		if arrives {
			l.did(string(c.Payload))
		}
		return nil, errors.New("no answer")
	}, effect.Config{Ask: ask}, "a")
}

// relay adds a message to the outbox, and starts a relay.
func (l *lab) relay(to broker.Publisher, c outbox.Config, rc outbox.RelayConfig) {
	box := must.Get(outbox.New(l.store, c))
	l.check(l.store.InTx(l.Context(), func(ctx context.Context, tx tx) error { return box.Add(ctx, tx, event("a", "1", "{}")) }))
	rc.PollMax = time.Minute
	l.run(must.Get(outbox.NewRelay(l.store, to, rc)))
}

// request sends a request to a handler, and reports a refusal.
func (l *lab) request(h http.Handler, method, target string) {
	r := httptest.NewRequest(method, target, nil)
	r.Header.Set("Idempotency-Key", "k")
	r.Header.Set("Authorization", "Bearer eyJhbGciOiJub25lIn0.e30.")
	r.Header.Set("X-Hub-Signature-256", "sha256="+strings.Repeat("0", 64))
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	if w.Code >= http.StatusBadRequest {
		l.report("status ", w.Code)
	}
}

// keyed sends a request with a key, and repeats it.
func (l *lab) keyed(c httpkey.Config) {
	c.NoMinutes = true
	h := must.Get(httpkey.New("api", l.store, func(_ http.ResponseWriter, r *http.Request, tx tx) error {
		return book(r.Context(), tx, &message{Subject: "a"})
	}, c))
	l.request(h, http.MethodPost, "/")
	l.request(h, http.MethodPost, "/")
}

// look opens a page of the console, over a store with the dead message "1".
func (l *lab) look(c console.Config, page string) {
	if c.User == nil {
		c.User = func(*http.Request) (console.User, bool) { return console.User{Name: "ada", View: true}, true }
	}
	must.Get(l.store.Hold(l.Context(), &yekbar.HeldMessage{
		Consumer: "shop", MessageID: "1", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: *event("a", "1", "{}"),
	}, storage.AnyVersion))
	l.request(must.Get(console.New(l.store, c)), http.MethodGet, page)
}

// Observe makes the lab a yekbar.Observer that returns nothing, not even a context.
func (l *lab) Observe(context.Context, yekbar.Operation) (context.Context, func(yekbar.OperationEnd)) {
	l.trap()
	return nil, nil
}
