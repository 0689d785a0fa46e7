package sim

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// With the feature "takeover", another program has consumed the first orders. They have no
// claims, so no worker may ever get one.

// inherited is the payload of these orders.
const inherited = "inherited"

// takeOver moves the service before the storm. A first start may come too early, so that the
// other program goes on after it.
func (w *world) takeOver() {
	for range pick(w.random, 1, 2) {
		w.acknowledgeByHand(3)
		w.runBriefly("a move")
	}
	w.tookOverAt = w.firstOwn
}

// runBriefly runs the first release without faults.
func (w *world) runBriefly(takesOver string) {
	var p *process
	w.locked(func() {
		r := w.releases[0]
		r.takesOver = takesOver
		p = w.newProcess(0, w.nextName("first"), r)
		p.sheltered = true
	})
	ended := p.start()
	sleep(15 * time.Second)
	p.stop()
	<-ended
	w.locked(func() { p.suffer("exit") })
}

// acknowledgeByHand publishes orders, and acknowledges them without claims.
func (w *world) acknowledgeByHand(orders int) {
	from := w.orders.broker.Source("orders")
	for range orders {
		w.firstOwn++
		m := &yekbar.Message{ID: fmt.Sprint(inherited, w.firstOwn), Topic: "orders", Payload: []byte(inherited)}
		must.Get(0, w.orders.broker.Publisher().Publish(background, []*yekbar.Message{m}))
		must.Get(0, must.Get(from.Receive(background, 1))[0].Ack(background))
	}
	must.Get(0, from.Close(background))
}

// ownBeginning returns the position of the consumer's first message.
func (w *world) ownBeginning() map[string]string {
	return map[string]string{"orders": strconv.Itoa(w.firstOwn)}
}

// rewindTooFar is a person who goes back by one message too many, after all restores and renames.
func (w *world) rewindTooFar() {
	var p *process
	var consumer string
	options := recovering.RewindOptions{To: map[string]string{"orders": strconv.Itoa(w.tookOverAt - 1)}, WorkersStopped: true}
	w.locked(func() {
		p = w.newCommand("rewind", true)
		consumer = w.storedName(consumerRole)
		options.Broker = p.subscribe(w.orders)
	})

	err := runCommand(p, func(p *process, o *operate.Operator) (*operate.Plan[recovering.Rewound], error) {
		return recovering.PlanRewind(p.ctx, o, consumer, options)
	})
	w.locked(func() {
		p.dead = true
		w.occurred("a rewind behind the takeover is tried")
		if !errors.Is(err, operate.ErrRefused) {
			w.violate("refusal", "a rewind to the other program's messages returns %v", err)
		}
	})
}
