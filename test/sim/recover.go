package sim

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// This file is a person who follows docs/runbooks/restore.md.

// recoverOptions returns the person's flags for both parts of the recovery.
func (p *process) recoverOptions() (o recovering.Options) {
	p.locked(func() {
		o.Brokers = []recovering.Broker{{Consumer: p.storedName(consumerRole), Source: p.subscribe(p.world.orders)}}
		o.WorkersStopped, o.Wait = pick(p.random, true, false), pick(p.random, 0, 3*time.Second)
		if p.sameKeys {
			o.SameKeysSince = p.backupAt
		}
		if slices.ContainsFunc(must.Get(p.db.Consumers(background)), func(c yekbar.ConsumerStatus) bool { return c.Name == rival }) {
			o.NoRewind = []string{rival}
		}
	})
	return o
}

// beginRecovery runs the first part. All workers are stopped.
func (w *world) beginRecovery() {
	insist(w, "recover", func(p *process, o *operate.Operator) (*operate.Plan[recovering.Result], error) {
		options := p.recoverOptions()
		if consumer := options.Brokers[0].Consumer; len(must.Get(p.db.Positions(background, consumer))) == 0 {
			options.To, options.ApplyAgain = map[string]map[string]string{consumer: w.ownBeginning()}, true
		}
		return recovering.PlanBegin(p.ctx, o, options)
	})
}

// finishRecovery runs the second part, when the person has done what the command asks for.
func (w *world) finishRecovery(restoredAt time.Time) {
	w.await(func() bool {
		return w.clients == 0 && !slices.ContainsFunc(w.orders.db.held(), func(h *yekbar.HeldMessage) bool {
			return h.State == yekbar.StateDead && h.At.Before(restoredAt) && w.itemOf(h).is("m")
		})
	})

	var before []*yekbar.HeldMessage
	w.locked(func() { before = w.parkedOrders() })
	insist(w, "recover --finish", func(p *process, o *operate.Operator) (*operate.Plan[recovering.Result], error) {
		return recovering.PlanFinish(p.ctx, o, p.recoverOptions())
	})
	w.locked(func() {
		if name := w.openAlarm(); name != "" {
			w.violate("false alarm", "the recovery is finished, but the alarm of %s stays", name)
		}
		w.checkWaitedFor(before)

		// No recovery protects a message that was given up, and comes again after its end.
		for _, it := range w.items {
			if it.is("m") && it.done == 0 && (it.discarded || it.spent && !it.held) {
				it.customer = nil
				if it.plan != nil && it.plan.sets != nil {
					it.plan.sets.customer = nil
				}
			}
		}
		w.recovering, w.progress = false, time.Now()
		w.occurred("a recovery is finished")
	})
}

// parkedOrders needs the lock.
func (w *world) parkedOrders() []*yekbar.HeldMessage {
	return slices.DeleteFunc(w.orders.db.held(), func(h *yekbar.HeldMessage) bool {
		return h.State != yekbar.StateParked || !w.itemOf(h).is("m")
	})
}

// checkWaitedFor checks that a recovery has not finished before these parked messages. They could
// plan lost calls again. It needs the lock.
func (w *world) checkWaitedFor(parked []*yekbar.HeldMessage) {
	// A message that a person has touched may have died, and have been replayed since.
	touched := map[string]bool{}
	for e, err := range w.orders.db.Audit(background, yekbar.AuditFilter{NoDetail: true}) {
		touched[must.Get(e, err).MessageID] = true
	}

	for _, h := range w.parkedOrders() {
		same := func(earlier *yekbar.HeldMessage) bool { return earlier.Position == h.Position }
		if slices.ContainsFunc(parked, same) && !touched[h.MessageID] {
			w.violate("recovery", "the recovery is finished, but %s is still parked", w.itemOf(h).name)
		}
	}
}

// addTraffic publishes a message just after the finish has noted the end of the backlog. It
// needs the lock.
func (w *world) addTraffic() {
	if w.on["traffic"] && w.traffic < 15 {
		w.traffic++
		w.occurred("traffic during the finish")
		it := w.newItem("m", "", "")
		w.giveVersion(it)
		w.add(it, w.worker.Order.String())
		w.orders.send(&yekbar.Message{ID: it.id, Topic: "orders", OrderingKey: it.key, Payload: []byte(it.name)})
	}
}

func (s store) AssumeCalledSince(ctx context.Context, consumer, id string, since time.Time) error {
	return do(ctx, s.p, writes, "assume-call "+id, func(ctx context.Context) error { return s.Database.AssumeCalledSince(ctx, consumer, id, since) })
}

// noteMarked notes an effect that the recovery has stored again. It needs the lock.
func (w *world) noteMarked(it *item, h *yekbar.HeldMessage) {
	if h.State == yekbar.StateDead {
		it.deadAs = h.Reason
	}
	switch c := it.customer; {
	case c.performed == 0:
	case !w.sameKeys && it.callKey == "" && w.on["generated"]:
		w.occurred("marked: a lost call with another ID")
	case !w.sameKeys:
		w.occurred("marked: a lost call, for a person")
	case w.remembersKey(c):
		w.occurred("marked: a lost call whose key is remembered")
	default:
		w.occurred("marked: a lost call whose key is forgotten")
	}
}
