package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
)

// Addresses has the broker's name, and the host that the process has reached. That is another one
// after each start, and no relay may be refused for it.
func (b publisher) Addresses() []string { return []string{"broker", fmt.Sprint("host of ", b.p.name)} }

func (s store) RecordAfter(ctx context.Context, e yekbar.AuditEntry, newest int64) (bool, error) {
	return call(ctx, s.p, writes, "record "+e.Action, func(ctx context.Context) (bool, error) {
		return s.Database.RecordAfter(ctx, e, newest)
	})
}

// A partner is the destination of another service, which must get no message.
type partner struct{ publisher }

func (partner) Addresses() []string { return []string{"partner"} }

func (b partner) Publish(_ context.Context, ms []*yekbar.Message) error {
	b.p.locked(func() { b.p.violate("destination", "%s has sent %s to its partner", b.p.name, ms[0].Payload) })
	return nil
}

// startOtherService starts a service with the same tables and a partner of its own. It must be
// refused, whatever faults it meets.
func (w *world) startOtherService() {
	var p *process
	w.locked(func() {
		if !w.halted && w.knowsDestinations() {
			p = w.newOtherService()
		}
	})
	if p == nil {
		return
	}

	ended := make(chan error, 1)
	go func() { ended <- p.app.Run(p.ctx) }()
	select {
	case err := <-ended:
		p.locked(func() {
			if errors.Is(err, outbox.ErrOtherDestination) {
				p.occurred("refused: another service")
			}
		})
	case <-time.After(2 * time.Minute):
	}
	p.locked(func() { p.suffer("kill") })
}

// knowsDestinations reports whether the database has the broker's address, and keeps it. It needs
// the lock.
func (w *world) knowsDestinations() bool {
	r, _, err := destinations.Read(background, w.orders.db)
	return err == nil && len(r.Routes) > 0 && len(r.Routes[len(r.Routes)-1].To) > 0 && !w.on["restore"]
}

// newOtherService needs the lock.
func (w *world) newOtherService() *process {
	p := w.newBareProcess(0, w.nextName("o"))
	w.log("*** %s is another service", p.name)

	c := w.relay
	c.NoMinutes = true
	p.app = service.New(store{p.db, p}, service.Config{Logger: p.logger})
	p.app.Outbox(partner{publisher{p}}, outbox.Config{}, c)
	return p
}
