package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

// A process runs every part of Yekbar, as a service. It reaches the rest of the world only
// through call.
type process struct {
	*world
	slot      int
	name      string
	release   release
	startedAt time.Time
	isCommand bool

	ctx    context.Context
	stop   context.CancelFunc
	killed chan struct{}
	logger *slog.Logger
	app    *service.Service[any]
	failed bool // see Run

	db      *Database
	orders  *source // nil: another process is the only consumer
	sources []*source
	hooks   *hookSource // nil without the feature "webhooks"
	box     *outbox.Outbox[any]
	charges *effect.Effect[any]
	idle    *service.Timer[any]
	turns   []time.Time // of its rate limit, not used yet
	shop    http.Handler

	// The world's lock guards these.
	dead      bool
	ended     bool      // its service has returned
	hasHung   bool      // in Config.Type
	thaw      time.Time // it is frozen until then
	freezes   freezes
	started   map[string]bool  // IDs of the messages whose start it may have recorded
	afterCall map[any]bool     // transactions that a ThenFunc has had
	commits   map[string]int64 // messages that it has applied, by consumer
	err       error            // with which it has ended
	mistake   *mistake         // nil: it is right to run

	sheltered, exposed bool      // it meets no faults; it meets them even in a halt or in the calm
	writesLeft         int       // until it is killed; 0: no limit
	troubledAt         time.Time // of its last fault
	stoodAsideAt       time.Time // when its relay last gave all lanes back
	slowReceiveEnds    time.Time // when its last slow Receive returns
	silentAt           time.Time // of its last call that never returns
	cutOff             bool      // none of its calls returns

	heard      [2]time.Time        // by role: its last stored row of minutes; zero after a stop
	heardSince [2]time.Time        // by role: since then, its rows have shown that it runs
	askedAt    time.Time           // whether its consumer is paused
	outdated   [2]bool             // by role: a rename has taken its name
	owed       map[string][]string // by consumer: the settings whose change it has stored
	logged     []string            // the settings whose change it has logged
}

const longestFreeze = 100 * time.Second

// supervise starts a process again whenever it has ended, until end is closed.
func (w *world) supervise(slot int, end <-chan struct{}) {
	for n := 1; ; n++ {
		var p *process
		needed := false
		w.locked(func() {
			if needed = slot < w.slots; needed && !w.halted {
				p = w.newProcess(slot, fmt.Sprintf("p%d.%d", slot, n), w.releases[slot])
				w.live[slot] = p
			}
		})
		if !needed {
			return
		}
		if p != nil {
			select {
			case <-p.start():
				w.locked(func() { p.suffer("exit") })
			case <-p.killed:
			case <-end:
				p.stop()
			}
		}
		select {
		case <-end:
			return
		default:
			w.pause(5 * time.Second)
		}
	}
}

// nextName returns the name of a process that has no slot of its own. It needs the lock.
func (w *world) nextName(prefix string) string { return fmt.Sprint(prefix, ".", len(w.all)) }

// newBareProcess returns a process without parts. It needs the lock.
func (w *world) newBareProcess(slot int, name string) *process {
	p := &process{
		world: w, slot: slot, name: name, startedAt: time.Now(), killed: make(chan struct{}), db: w.orders.db,
		started:   map[string]bool{},
		afterCall: map[any]bool{}, commits: map[string]int64{}, owed: map[string][]string{},
	}
	p.ctx, p.stop = context.WithCancel(background)
	p.ctx, p.freezes.tell = standstill.Simulate(p.ctx)
	lines := slog.DiscardHandler
	if *show != "" {
		lines = slog.NewTextHandler(p, nil)
	}
	p.logger = slog.New(logReader{lines, p})
	w.all = append(w.all, p)
	return p
}

// newProcess needs the lock.
func (w *world) newProcess(slot int, name string, r release) *process {
	p := w.newBareProcess(slot, name)
	p.release = r
	for of, former := range w.memory.former {
		p.outdated[of] = former == r.name[of] && !r.renamed[of]
	}
	s, yc, wc, rc, ec := store{p.db, p}, w.consumer, w.worker, w.relay, w.effect
	p.app, yc.Logger, rc.Name = service.New(s, service.Config{Logger: p.logger}), p.logger, name
	if w.on["tenants"] {
		yc.Tenant = w.tenantOf
		ec.Consumer.Tenant = w.tenantOf
	}
	if !r.rated {
		ec.Rate = 0
	}
	if w.routes {
		rc.Routes = []outbox.Route{{Pattern: "b", To: p.secondPublisher()}}
	}
	if w.asks {
		ec.Ask = p.ask
	}
	brokerDown := w.on["outage"] && pick(w.random, true, false)
	p.shop = p.app.Keyed("shop", p.serve, httpkey.Config{Caller: callerOf, Timeout: timeout})
	if consumes := slot == 0 || !w.oneConsumer; consumes && !r.onlySends {
		wc := wc
		if wc.FormerNames = r.formerNames(consumerRole); w.on["retention"] && !w.datesCopies() {
			wc.AllowShortRetention = "the simulation wants late duplicates"
		}
		wc.TakesOver = r.takesOver
		p.orders = p.subscribe(w.orders)
		p.app.Consume(r.name[consumerRole], service.OpenSource(p.ctx, p.app, opener[broker.Source](p, brokerDown), p.ordersSource()), p.ordersHandler(), p.consumerConfig(yc), wc)
	}
	if w.on["effects"] {
		wc := wc
		wc.Order, wc.FormerNames = worker.OrderAuto, r.formerNames(effectRole)
		p.charges = p.app.Effect(r.name[effectRole], p.charge, p.charged, ec, wc)
	}
	if w.on["timers"] {
		wc := wc
		wc.Order = worker.OrderAuto
		p.idle = p.app.Timer(timerName, p.handle, yc, wc)
	}
	if w.on["outbox"] {
		p.box = p.app.Outbox(service.OpenPublisher(p.ctx, p.app, opener[publisher](p, brokerDown), publisher{p}), outbox.Config{}, rc)
	}
	if wc.Order, wc.DeadKeys = worker.Unordered, worker.GoOn; w.on["outbox"] && w.on["ledger"] {
		p.app.Worker(p.subscribe(w.ledger), must.Get(yekbar.NewConsumer("ledger", store{w.ledger.db, p}, p.handle, yc)), wc)
	}
	if w.on["trim"] {
		p.app.Worker(meterSource{w.ledger.broker.Source(meters), p}, must.Get(yekbar.NewConsumer(meters, store{w.ledger.db, p}, p.handle, yc)), wc)
	}
	if w.on["webhooks"] {
		p.receiveWebhooks(yc, wc)
	}
	return p
}

// Write adds a line of the process's log to the events.
func (p *process) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), " ") // without the time
	p.locked(func() { p.log("%s logs: %s", p.name, text) })
	return len(line), nil
}

// start runs the service. The channel is closed at its end.
func (p *process) start() <-chan struct{} {
	ended := make(chan struct{})
	p.app.Add(p)
	go func() {
		defer close(ended)
		err := p.app.Run(p.ctx)
		p.locked(func() {
			p.ended = true
			if p.ctx.Err() != nil && !p.failed {
				return
			}
			p.log("*** %s%s", p.name, outcome(":", "", err))
			if p.err = err; !p.refusedRightly(err) && !p.endedByRename(err) {
				p.violate("ended", "a part of %s ended by itself: %v", p.name, err)
			}
		})
	}()
	return ended
}

// Run notices a shutdown that a part has caused, even if the process is killed before its end.
func (p *process) Run(ctx context.Context) error {
	<-ctx.Done()
	p.failed = p.ctx.Err() == nil
	return nil
}

// suffer kills, freezes or stops the process, or notes its exit. It needs the lock.
func (p *process) suffer(fault string) {
	if p.dead {
		return
	}
	p.log("*** %s: %s", p.name, fault)
	p.troubledAt = time.Now()
	if p.hooks != nil && fault != "freeze" {
		p.hooks.end()
	}
	switch fault {
	case "stop":
		p.stop()
		return
	case "kill", "exit": // its goroutines end in their own time, but can reach nothing any more
		p.dead = true
		close(p.killed)
		p.stop()
	case "freeze":
		p.freeze(p.upTo(longestFreeze))
	}
	for id := range p.started {
		if p.about(id).deaths++; fault == "freeze" { // its handler exceeds its timeout
			p.about(id).failures++
		}
	}
	for _, s := range p.sources {
		s.breakConnection()
	}
}

// disturb causes a fault that belongs to no call. It needs the lock.
func (w *world) disturb() {
	p, fault := w.live[w.random.IntN(w.slots)], pick(w.random, "kill", "freeze", "stop", "partition", "outage", "leases", "selfpause")
	switch {
	case !w.on[fault] || p == nil:
	case fault == "outage":
		what, everywhere := pick(w.random, "database", "database", "broker", "provider", "topic"), pick(w.random, true, false)
		d := w.upTo(pick(w.random, 3*time.Second, 70*time.Second))
		w.log("*** %s: the %s is down for %v; for all processes: %v", p.name, what, d, everywhere)
		for slot := range w.slots {
			if everywhere || slot == p.slot {
				w.downUntil[fmt.Sprint(what, slot)] = time.Now().Add(d)
			}
		}
		w.outages++
	case fault == "partition":
		p.partition()
	case fault == "leases":
		w.log("*** %s: its leases are lost", p.name)
		for _, s := range p.sources {
			s.breakConnection()
			if !s.caps.KeyAffinity {
				s.broker.LoseLeases(s.name)
			}
		}
	case fault == "selfpause":
		d := w.upTo(30 * time.Second)
		w.log("*** the release is broken for %v", d)
		w.brokenUntil = time.Now().Add(d)
	default:
		p.suffer(fault)
	}
}

// down reports an outage of a server. It needs the lock.
func (p *process) down(what string) bool {
	down := !p.sheltered && time.Now().Before(p.downUntil[fmt.Sprint(what, p.slot)])
	if down {
		p.troubledAt = time.Now()
	}
	return down
}

var errKilled = errors.Join(yekbar.ErrUnavailable, broker.ErrClosed)

// wait lets d pass, and the time for which the process is frozen.
func (p *process) wait(ctx context.Context, d time.Duration) error {
	for done, dead := ctx.Done(), false; ; done = nil {
		select {
		case <-time.After(d):
		case <-done:
			sleep(1) // an answer never comes at the instant of its request
		case <-p.killed:
			sleep(1)
		}
		p.locked(func() { d, dead = time.Until(p.thaw), p.dead })
		switch {
		case dead:
			return errKilled
		case d <= 0:
			return ctx.Err()
		}
	}
}
