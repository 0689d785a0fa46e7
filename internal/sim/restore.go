package sim

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/worker"
)

// restore makes a backup, and later loses the database. A person then follows
// docs/restore.md.
func (w *world) restore() {
	var backup *Database
	states := map[*item]state{}
	w.locked(func() {
		w.log("*** a backup is made")
		backup = w.orders.db.backup()
		for _, it := range w.items {
			states[it] = it.state
		}
	})
	w.pause(30 * time.Second)
	w.whileHalted(func() {
		w.locked(func() {
			w.log("*** the database is restored")
			w.orders.db.close()
			w.orders.db = backup
			for _, it := range w.items {
				it.goBack(states)
			}
		})
		saved := must(backup.Positions(background, "orders"))
		w.checkRefusal(saved)
		must(backup.AssumeCalled(background, "charges", person))
		w.rewind(saved["orders"])
	})
}

// goBack gives an item the state that it has in the backup.
func (it *item) goBack(states map[*item]state) {
	was, known := states[it]
	switch {
	case it.is("c"): // the ledger has its own database
		return
	case it.is("r"): // it stays published
		was.done = it.done
	}
	// The broker has only messages. Rows, effects and requests that the backup lacks are gone.
	if it.state = was; it.is("h") || !known && !it.is("m") {
		it.discarded, it.excused = true, true
	}
}

// checkRefusal checks rule 16: a worker refuses a database that lacks the claim of a
// message between its stored position and the broker's.
func (w *world) checkRefusal(saved map[string]string) {
	var missing *item
	w.locked(func() {
		for _, m := range must(collect(w.orders.positioner().Acknowledged(background, saved, 1000))) {
			if it := w.items[string(m.Payload)]; m.ID != "" && it.twin == nil && it.done == 0 && !it.held {
				missing = it
			}
		}
	})
	if missing == nil {
		return
	}
	ctx, cancel := context.WithTimeout(background, 10*time.Minute)
	defer cancel()
	p := &process{world: w, name: "the first process", stop: func() {}, killed: make(chan struct{}), started: map[string]bool{}, commits: map[string]int64{}}
	from := refused{p.subscribe(w.orders), missing, cancel}
	consumer := must(yekbar.NewConsumer("orders", store{w.orders.db, p}, func(context.Context, any, *yekbar.Message) error { return yekbar.ErrUnavailable }, yekbar.Config{}))
	err := must(worker.New(from, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})).Run(ctx)
	w.locked(func() {
		if !errors.Is(err, yekbar.ErrBehindBroker) {
			w.violate("restore", "the backup lacks %s, which is acknowledged, but Run returned %v", missing.name, err)
		}
	})
}

// A refused source is one that a worker must not ask for messages.
type refused struct {
	*source
	missing *item
	stop    func()
}

func (s refused) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	s.p.locked(func() {
		s.p.violate("restore", "the backup lacks %s, which is acknowledged, but a worker asks for messages", s.missing.name)
	})
	s.stop()
	return nil, ctx.Err()
}

// deliverAgain waits until some claims are deleted. Then the broker delivers all messages
// again, and none may take effect twice.
func (w *world) deliverAgain() {
	w.pause(2 * retention)
	w.whileHalted(func() { w.rewind("") })
}

func (w *world) rewind(position string) {
	if position == "" {
		position = "0"
	}
	w.locked(func() { w.log("*** the broker is rewound to position %s", position) })
	must(0, w.orders.positioner().Rewind(background, map[string]string{"orders": position}))
}

// whileHalted kills all processes, and calls f when nothing is on its way any more.
func (w *world) whileHalted(f func()) {
	w.locked(func() {
		w.halted = true
		for slot := range w.processes {
			if p := w.live[slot]; p != nil {
				p.suffer("kill")
			}
		}
	})
	sleep(time.Minute)
	f()
	w.locked(func() { w.halted = false })
}
