package sim

import (
	"context"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
)

// An MQTT server takes acknowledgements in order, and has a window. The worker parks the messages
// that would fill it. If their handlers run, it parks stand-ins, which it must end later.
//
// The simulated window is so small that this happens all the time. It drops no message: the tests
// of package worker have that part.

// positionFeatures need a broker that lists its acknowledged messages, which MQTT doesn't.
var positionFeatures = []string{"restore", "survivor", "dump", "takeover", "skip", "reset"}

// A windowedSource tells the worker of a window, and of no positions.
type windowedSource struct {
	broker.Source
	broker.Distinct
	window int
}

func (s windowedSource) Window() int { return s.window }
func (s windowedSource) Unwrap() any { return nil }

// isStandIn reports whether h is a stand-in. People leave those alone: to discard one would remove
// only a copy of a message that may be running.
func isStandIn(h *yekbar.HeldMessage) bool {
	return h.Reason == yekbar.ReasonMadeWay && len(h.Fingerprint) == 0
}

// heldForPeople returns the held messages that people act on.
func (w *world) heldForPeople(db *Database) []*yekbar.HeldMessage {
	return slices.DeleteFunc(db.held(), func(h *yekbar.HeldMessage) bool { return w.isShadow(h) || isStandIn(h) })
}

// ordersSource returns the source of the consumer "orders".
func (p *process) ordersSource() broker.Source {
	if p.window > 0 {
		return windowedSource{p.orders, p.orders, p.window}
	}
	return p.maybePushed(p.orders)
}

func (s store) EndStandIn(ctx context.Context, standInID string, own yekbar.Claim, conflict func(yekbar.Claimed) error) error {
	return do(ctx, s.p, writes, "end the stand-in of "+bare(own.MessageID), func(ctx context.Context) error {
		err := s.Database.EndStandIn(ctx, standInID, own, conflict)
		if err == nil {
			s.p.locked(func() { s.p.occurred("a stand-in is ended") })
		}
		return err
	})
}
