package planned

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
)

// A TimerSource delivers nothing: timers are parked messages, for which the worker looks every second.
type TimerSource struct {
	// Admit gets the timers that the worker has leased at now, by the database's clock. It returns
	// those that may fire, also with an error, and gives the others back. stalled says that further
	// timers would probably have to wait too.
	Admit func(ctx context.Context, leased []*yekbar.HeldMessage, now time.Time) (ready []*yekbar.HeldMessage, stalled bool, err error)
}

// Receive implements broker.Source. It waits until ctx ends.
func (*TimerSource) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// Capabilities implements broker.Source.
func (*TimerSource) Capabilities() broker.Capabilities {
	return broker.Capabilities{Subscription: recovery.Timers}
}

// Close implements broker.Source.
func (*TimerSource) Close(context.Context) error { return nil }
