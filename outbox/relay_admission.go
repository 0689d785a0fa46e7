package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/records/destinations"
	"github.com/yekbar-go/yekbar/internal/run/mark"
)

// Any relay may get any message of the outbox. So a relay compares its destinations with the
// recorded ones before each lease. The package destinations has the rules, and relay_standby.go
// says what becomes of a relay that is not admitted.

// ErrOtherDestination is the error of Relay.Run if the outbox's messages go to other destinations
// than the relay's. Its text names the command that confirms a move.
var ErrOtherDestination = errors.New("yekbar/outbox: the relay is refused")

// An admission is the result of one comparison.
type admission struct {
	destinations.Decision
	complete bool // all publishers were open, so all their addresses were compared
}

// admit compares the relay with the record. It is safe for concurrent use. alone is
// destinations.Relay.Alone.
func (r *Relay) admit(ctx context.Context, alone bool) (admission, error) {
	own := destinations.Relay{Program: r.program, Alone: alone}
	for _, route := range r.config.Routes {
		own.Routes = append(own.Routes, describeRoute(route.Pattern, route.To))
	}
	if r.fallback.publisher != nil {
		own.Routes = append(own.Routes, describeRoute("", r.fallback.publisher))
	}

	d, err := destinations.Admit(ctx, r.store, own)
	return admission{Decision: d, complete: !own.HasUnopened()}, err
}

func describeRoute(pattern string, p broker.Publisher) destinations.Route {
	route := destinations.Route{Pattern: pattern}
	can := abilities.OfPublisher(p)
	if can.Opening != nil && can.Opening.Problem() != nil {
		route.Unopened = true
	} else if can.Addressed != nil {
		route.To = destinations.Hash(can.Addressed.Addresses())
	}
	return route
}

// refusal returns the error of a refused relay.
func (r *Relay) refusal(a admission) error {
	inTests := ""
	if strings.HasSuffix(r.program, ".test") {
		inTests = "Between tests, call yekbartest.Reset. "
	}
	return fmt.Errorf("%w: %s, and any relay may get any message. %s"+
		"Give another service its own tables (Schema or Prefix), and the relays of one service the same URLs and routes. "+
		"If this is the same service, and its messages shall now go to this relay's destinations, run yekbar outbox retry --confirm-move %d --reason TEXT",
		ErrOtherDestination, a.Why, inTests, a.Refusal)
}

var errNotAdmitted = fmt.Errorf("%w: the publisher has connected, but the relay may not use it", broker.ErrOutage)

// admitLate is called before each call of Publish, outside the loop. A publisher that has connected
// after the start has no addresses until then. They are compared before its first message.
func (r *Relay) admitLate(ctx context.Context, d *destination) error {
	if d.late == nil || d.lateAdmitted.Load() {
		return nil
	}
	if _, err := d.late.Try(ctx); err != nil {
		return err
	}

	a, err := r.admit(ctx, false)
	if err != nil {
		// Only the text is kept, so that no message is blamed for it.
		return mark.As(broker.ErrOutage, errors.New("comparing the publisher's addresses: "+err.Error()))
	}
	if a.Verdict != destinations.Admitted {
		return errNotAdmitted
	}
	d.lateAdmitted.Store(true)
	return nil
}

// firstAdmission is how long a bound outbox takes messages while its relay has no answer yet. The
// program's own code may add some just when the relay starts. Add can't wait for the answer
// instead, because its transaction may have the only connection, or SQLite's lock.
const firstAdmission = 2 * time.Second

var errUncompared = errors.New("its relay has not yet compared its destinations with the recorded ones; that needs the database, and in a new program the broker")

// A bar keeps a bound outbox from taking messages.
type bar struct {
	from time.Time
	why  error
}

// Bind makes Add fail once r has ended with a refusal, so that no message goes to another service's
// destination. Add also fails if r still waits for the answer two seconds after its start. These
// errors are yekbar.ErrUnavailable, and cost a handler's message no attempt.
//
// Call Bind before you use the outbox. The package service does that for you.
func (o *Outbox[Tx]) Bind(r *Relay) { o.relay = r }

// checkRelay returns the error that Bind describes.
func (o *Outbox[Tx]) checkRelay() error {
	if o.relay == nil {
		return nil
	}
	b := o.relay.bar.Load()
	if b == nil || time.Now().Before(b.from) {
		return nil
	}
	return mark.As(yekbar.ErrUnavailable, fmt.Errorf("yekbar/outbox: %w: %w", mark.ErrOutboxBarred, b.why))
}
