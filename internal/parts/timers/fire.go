package timers

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// A Processor is the worker.Processor that fires timers.
type Processor[Tx any] struct {
	*yekbar.Consumer[Tx]
	recoveries *recoveryWatch
}

// Processor returns the processor for the timer's worker.
func (t *Timer[Tx]) Processor() *Processor[Tx] {
	return &Processor[Tx]{Consumer: t.consumer, recoveries: t.gate.recoveries}
}

// ProcessHeld fires one timer.
func (p *Processor[Tx]) ProcessHeld(ctx context.Context, h *yekbar.HeldMessage) (yekbar.Result, error) {
	// The claim is that of the key. The message's own ID gets none.
	ctx = handling.KeepID(ctx)
	ctx = recovery.WithMark(ctx, p.recoveries.markFor(&h.Message))
	return p.Consumer.ProcessHeld(ctx, h)
}

// firing returns the handler of the consumer that fires timers.
func firing[Tx any](h yekbar.Handler[Tx]) yekbar.Handler[Tx] {
	return func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		// With the claim's ID alone, a key's second firing would plan the first one's effects
		// again, which does nothing.
		messageids.MemoryFrom(ctx).Seed = m.ID

		// The claim of an ignored message gets a note, which would outlast the next Set or Cancel.
		err := h(ctx, tx, m)
		if mark.OnlyIs(err, yekbar.ErrIgnored) {
			return nil
		}
		return err
	}
}
