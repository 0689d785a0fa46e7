package sim

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// A sender posts each event once, and hangs up after ten seconds. An event may be lost only if its
// process was not receiving yet, had too many open requests, or ended before it had answered 204.

// hooks is the consumer of the events. It uses the ledger's database, which no restore takes back.
const hooks = "hooks"

// hookToken is the header with the sender's credential, which must not be stored.
const hookToken = "x-gitlab-token"

// A hookSource is the webhook source of a process. The world's lock guards its fields.
type hookSource struct {
	*webhook.Source
	p *process

	receiving   bool           // its worker has passed the checks of the start
	unconfirmed map[*item]bool // events that have not got 204
}

// receiveWebhooks gives the process a worker for the events. It needs the lock.
func (p *process) receiveWebhooks(yc yekbar.Config, wc worker.Config) {
	source := must.Get(webhook.New(webhook.Config{Topic: hooks, Unsigned: "it is a simulation", Logger: p.logger}))
	p.hooks = &hookSource{Source: source, p: p, unconfirmed: map[*item]bool{}}
	p.app.Worker(p.hooks, must.Get(yekbar.NewConsumer(hooks, store{p.ledger.db, p}, p.handle, yc)), wc)
}

func (s *hookSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	s.p.locked(func() { s.receiving = true })
	return s.Source.Receive(ctx, limit)
}

// end notes that the process ends, which may lose the events that it has. It needs the lock.
func (s *hookSource) end() {
	s.receiving = false
	for it := range s.unconfirmed {
		it.spent = true
	}
}

// sendWebhooks posts one event, or a burst of them, to a process that receives.
func (w *world) sendWebhooks() {
	w.mu.Lock()
	defer w.mu.Unlock()

	p := w.live[w.random.IntN(w.slots)]
	if !p.receivesWebhooks() {
		return
	}

	for i := range pick(w.random, 1, 1, 1, 1, 1, 30) {
		it := w.newItem("w", "", "flaky", "permanent", "poison", "panic", "long", "timeout", "stuck", "")
		if inBurst := i > 0; inBurst {
			it.kind = ""
			it.failures = 0
			it.takes = 300 * time.Millisecond
		}
		p.hooks.send(it)
	}
}

// receivesWebhooks needs the lock. p may be nil.
func (p *process) receivesWebhooks() bool { return p != nil && p.hooks.receiving && p.ctx.Err() == nil }

// send begins the request for a new event. It needs the lock.
func (s *hookSource) send(it *item) {
	s.p.add(it, "unordered")
	s.unconfirmed[it] = true

	s.p.clients++
	go s.post(it)
}

func (s *hookSource) post(it *item) {
	ctx, hangUp := context.WithTimeout(background, 10*time.Second)
	defer hangUp()

	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(it.name))
	r.Header.Set("Webhook-Id", it.id)
	r.Header.Set(hookToken, "a secret")
	answer := httptest.NewRecorder()
	s.ServeHTTP(answer, r)

	s.p.locked(func() {
		s.p.clients--
		s.checkAnswer(it, answer)
	})
}

// checkAnswer needs the lock.
func (s *hookSource) checkAnswer(it *item, answer *httptest.ResponseRecorder) {
	p := s.p
	status := answer.Code
	p.log("%s gets the answer %d", it.name, status)

	if status == http.StatusNoContent {
		p.checkDurable(it, p.ledger.db)
		delete(s.unconfirmed, it)
		return
	}

	// The source keeps nothing of a request beyond its limit.
	if strings.HasPrefix(answer.Body.String(), "too many requests") {
		it.spent = true
	}

	// A handler that uses up its time leaves little of it for a slow network, and the claim of a
	// stuck handler is locked. Such an event is stored after its answer.
	slowHandlers := p.on["long"] || p.on["timeout"] || p.on["stuck"]
	if slowHandlers || !p.troubledAt.IsZero() || !s.receiving {
		p.occurred("a webhook is kept after a 503")
		return
	}
	p.violate("webhook", "%s gets %d from %s, which has met no fault", it.name, status, p.name)
}

// keeperOfWebhook returns a process that has an event in its memory, or nil. It needs the lock.
func (w *world) keeperOfWebhook() *process {
	for slot := range w.slots {
		p := w.live[slot]
		for _, each := range p.app.Workers() {
			if each.Name() == hooks && p.hooks.receiving && each.Stats().Held > 0 {
				return p
			}
		}
	}
	return nil
}

// pauseWebhooks is a person who pauses the consumer of the events for a while.
func (w *world) pauseWebhooks() {
	setPaused := func(paused bool) {
		w.locked(func() { w.log("*** a person: %s is paused: %v", hooks, paused) })
		must.Get(0, w.ledger.db.SetPaused(background, hooks, paused, person))
	}

	setPaused(true)
	w.pause(time.Minute)
	setPaused(false)
}
