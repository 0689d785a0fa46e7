package outbox_test

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
)

// A pod is a relay in a process of its own: no commit rings its bell. Its calls can fail.
type pod struct {
	outboxtable.Queue
	broker.Publisher
	t     *testing.T
	relay *outbox.Relay
	stop  func()
	bell  outboxtable.Bell
	fault atomic.Pointer[podFault]
	reads atomic.Int64 // calls that list or wake rows
	lease atomic.Int64 // calls of Lease
}

type podFault struct {
	calls, how string
	over       chan struct{}
}

const databaseCalls = "lease next wake read settle clean"

func (l *lab) pod(to broker.Publisher, c outbox.RelayConfig) *pod {
	p := &pod{Queue: l.store.OutboxQueue(), Publisher: to, t: l.t}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	var err error
	if p.relay, err = outbox.NewRelay(podStore{l.store, p}, p, c); err != nil {
		l.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = p.relay.Run(ctx) // a fault may let it fail
	}()
	p.stop = func() {
		p.mend()
		cancel()
		<-ended
	}
	l.t.Cleanup(p.stop)
	return p
}

// let makes calls "hang" until their context ends, "block" beyond that, or fail with another text.
func (p *pod) let(calls, how string) { p.fault.Store(&podFault{calls, how, make(chan struct{})}) }

func (p *pod) mend() {
	if f := p.fault.Swap(nil); f != nil {
		close(f.over)
	}
}

// meet returns the error of a call. Each call takes 2 ms.
func (p *pod) meet(ctx context.Context, call string) error {
	pass(2 * time.Millisecond)
	switch f := p.fault.Load(); {
	case f == nil || !strings.Contains(f.calls, call):
	case f.how == "block":
		<-f.over
	case f.how == "hang":
		select {
		case <-f.over:
		case <-ctx.Done():
		}
	case call == "publish":
		return fmt.Errorf("%w: %s", broker.ErrOutage, f.how)
	default:
		return fmt.Errorf("%w: %s", yekbar.ErrUnavailable, f.how)
	}
	return ctx.Err()
}

func through[T any](ctx context.Context, p *pod, call string, f func() (T, error)) (none T, err error) {
	if err := p.meet(ctx, call); err != nil {
		return none, err
	}
	return f()
}

// A podStore is the store as a pod sees it.
type podStore struct {
	*memtest.Store
	pod *pod
}

func (s podStore) OutboxQueue() outboxtable.Queue { return s.pod }
func (s podStore) OutboxBell() *outboxtable.Bell  { return &s.pod.bell }
func (s podStore) OutboxAdded()                   {}

func (p *pod) Lease(ctx context.Context, relay string, release []int, d time.Duration) (outboxtable.Leases, error) {
	p.lease.Add(1)
	return through(ctx, p, "lease", func() (outboxtable.Leases, error) { return p.Queue.Lease(ctx, relay, release, d) })
}

func (p *pod) Next(ctx context.Context, lanes []outboxtable.Lane, after int64, limit int) (outboxtable.Page, error) {
	p.reads.Add(1)
	return through(ctx, p, "next", func() (outboxtable.Page, error) { return p.Queue.Next(ctx, lanes, after, limit) })
}

func (p *pod) LastPosition(ctx context.Context) (int64, error) {
	p.reads.Add(1)
	return through(ctx, p, "next", func() (int64, error) { return p.Queue.LastPosition(ctx) })
}

func (p *pod) NextComplete(ctx context.Context, lanes []outboxtable.Lane, after, last int64, limit int) (outboxtable.Page, error) {
	p.reads.Add(1)
	return through(ctx, p, "next", func() (outboxtable.Page, error) { return p.Queue.NextComplete(ctx, lanes, after, last, limit) })
}

func (p *pod) Wake(ctx context.Context, lanes []outboxtable.Lane) (outboxtable.Woken, error) {
	p.reads.Add(1)
	return through(ctx, p, "wake", func() (outboxtable.Woken, error) { return p.Queue.Wake(ctx, lanes) })
}

func (p *pod) Read(ctx context.Context, listed []*outboxtable.Row) ([]*outboxtable.Row, error) {
	return through(ctx, p, "read", func() ([]*outboxtable.Row, error) { return p.Queue.Read(ctx, listed) })
}

func (p *pod) Settle(ctx context.Context, settled []outboxtable.Settled, keep bool) (int, error) {
	return through(ctx, p, "settle", func() (int, error) { return p.Queue.Settle(ctx, settled, keep) })
}

func (p *pod) Clean(ctx context.Context, _ time.Duration, _ int) (int, bool, error) {
	return 0, false, p.meet(ctx, "clean")
}

func (p *pod) Publish(ctx context.Context, ms []*yekbar.Message) error {
	if err := p.meet(ctx, "publish"); err != nil {
		return err
	}
	return p.Publisher.Publish(ctx, ms)
}
