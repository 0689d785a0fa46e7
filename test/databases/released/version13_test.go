package released

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A wallet is a service with a consumer and a timer. A message's type says what its handler does.
type wallet[Tx any] struct {
	testing.TB
	app                *service.Service[Tx]
	broker             *membroker.Broker
	timer              *service.Timer[Tx]
	consumer, reminder string // their names
	mended             bool   // the handler accepts the type "refused"

	mu   sync.Mutex
	done []string // the IDs of the handled messages, and the keys and payloads of the fired timers
}

func newWallet[Tx any](t testing.TB, s yekbar.Store[Tx], name string) *wallet[Tx] {
	w := &wallet[Tx]{TB: t, consumer: name + "-wallet", reminder: name + "-reminder"}
	w.app = service.New(s, service.Config{Logger: slog.New(slog.DiscardHandler), Release: "v1"})
	w.broker = membroker.New(membroker.Config{})
	w.timer = w.app.Timer(w.reminder, func(_ context.Context, _ Tx, m *yekbar.Message) error {
		w.note(m.OrderingKey + " " + string(m.Payload))
		return nil
	})
	w.app.Consume(w.consumer, w.broker.Source(w.consumer), w.handle)
	return w
}

func (w *wallet[Tx]) handle(ctx context.Context, tx Tx, m *yekbar.Message) error {
	if m.Type == "refused" && !w.mended {
		return yekbar.Permanent(errors.New("the account is closed"))
	}
	w.note(m.ID)

	switch m.Type {
	case "remind now":
		return w.timer.Set(ctx, tx, m.OrderingKey, 0, []byte(m.ID))
	case "remind later":
		return w.timer.Set(ctx, tx, m.OrderingKey, decades, []byte(m.ID))
	case "cancel":
		return w.timer.Cancel(ctx, tx, m.OrderingKey)
	}
	return nil
}

func (w *wallet[Tx]) note(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.done = append(w.done, text)
}

// start runs the service until stop is called.
func (w *wallet[Tx]) start() (stop func()) {
	ctx, cancel := context.WithCancel(w.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.app.Run(ctx) }()
	return func() {
		cancel()
		must.Succeed(w, <-ended)
	}
}

// send publishes a message, and waits until the service has nothing left to do.
func (w *wallet[Tx]) send(id, key, messageType string) {
	w.Helper()
	m := &yekbar.Message{ID: id, Topic: w.consumer, OrderingKey: key, Subject: "customer-42", Type: messageType}
	must.Succeed(w, w.broker.Publisher().Publish(w.Context(), []*yekbar.Message{m}))
	yekbartest.Wait(w, w.app)
}

// wantDone checks all that was done since the last call.
func (w *wallet[Tx]) wantDone(want ...string) {
	w.Helper()
	yekbartest.Wait(w, w.app)
	w.mu.Lock()
	defer w.mu.Unlock()
	equal(w, "handled and fired", w.done, want)
	w.done = nil
}

// fillVersion13 stores timers, a key that waits behind a dead letter, the links of keys and subjects,
// and claims with a type. The store must record links.
func fillVersion13[Tx any](t testing.TB, s yekbar.Store[Tx], name string) {
	t.Helper()
	w := newWallet(t, s, name)
	defer w.start()()

	w.send("set-1", "fired", "remind now")
	w.wantDone("set-1", "fired set-1")

	// The pause keeps the due timer from firing.
	must.Succeed(t, whole.Backend(s).SetPaused(t.Context(), w.reminder, true, someone))
	await.True(t, time.Minute, "the timers pause", func() bool { return w.app.Workers()[0].Stats().Paused != "" })
	w.send("set-2", "due", "remind now")
	w.send("set-3", "moved", "remind later")
	w.send("set-4", "cancelled", "remind later")
	w.send("set-5", "waiting", "remind later")
	w.send("first", "account", "refused")
	w.send("second", "account", "deposit")
	w.wantDone("set-2", "set-3", "set-4", "set-5")
}

// version13 uses the rows of fillVersion13.
func (u *user[Tx]) version13() {
	ctx := u.Context()
	w := newWallet(u, u.store, u.name)
	w.mended = true

	for key, want := range map[sqlvalue.Key]string{{Text: "waiting"}: "set-5", {Text: "customer-42", Subject: true}: "second"} {
		links := must.Get(u.backend.Trail().KeyLinks(ctx, key, 100))
		if !slices.ContainsFunc(links, func(l trail.KeyLink) bool { return l.Name == w.consumer && l.MessageID == want }) {
			u.Errorf("%+v has the links %+v, want one to %q", key, links, want)
		}
	}

	must.Succeed(u, u.backend.SetPaused(ctx, w.reminder, false, someone))
	defer w.start()()
	w.wantDone("due set-2")

	w.send("move", "moved", "remind now")
	w.wantDone("move", "moved move")
	w.send("cancel", "cancelled", "cancel")
	w.wantDone("cancel")
	var waiting []string
	for h, err := range u.backend.Held(ctx, yekbar.HeldFilter{Consumer: w.reminder}) {
		must.Succeed(u, err)
		waiting = append(waiting, h.Message.OrderingKey+" "+string(h.Message.Payload))
	}
	equal(u, "timers that wait", waiting, []string{"waiting set-5"})

	w.send("third", "account", "deposit")
	w.wantDone()
	must.Succeed(u, u.backend.Replay(ctx, w.consumer, "first", storage.AnyVersion, nil, someone))
	w.wantDone("first", "second", "third")

	w.send("set-1", "fired", "remind now")
	w.send("set-1", "fired", "cancel")
	w.wantDone()
	if held := must.Get(u.backend.CountHeld(ctx, w.consumer)); held.Dead != 1 {
		u.Errorf("a copy and a known ID with another type have left %d dead letters, want one conflict", held.Dead)
	}
}
