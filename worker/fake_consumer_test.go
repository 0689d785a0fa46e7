package worker_test

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A fakeConsumer is a consumer without transactions. It returns what the test's
// function process returns.
type fakeConsumer struct {
	process func(ctx context.Context, m *yekbar.Message) error // nil: every message succeeds
	store   yekbar.Store[*memstore.Tx]                         // nil: an empty one
	scoped  bool
	timeout time.Duration

	mu    sync.Mutex
	calls map[string]int // by message ID
}

func (p *fakeConsumer) Name() string             { return "inventory" }
func (p *fakeConsumer) Unwrap() any              { return p.usedStore() }
func (p *fakeConsumer) Scoped() bool             { return p.scoped }
func (p *fakeConsumer) Timeout() time.Duration   { return p.timeout }
func (p *fakeConsumer) Retention() time.Duration { return yekbar.KeepForever }

func (p *fakeConsumer) Config() yekbar.Config                      { return yekbar.Config{} }
func (p *fakeConsumer) Describe(m *yekbar.Message) *yekbar.Message { return m }
func (p *fakeConsumer) Tenant(*yekbar.Message) string              { return "" }
func (p *fakeConsumer) Storable(m *yekbar.Message) *yekbar.Message { return m }
func (p *fakeConsumer) Ignores(*yekbar.Message) bool               { return false }

func (p *fakeConsumer) DescribeHeld(h *yekbar.HeldMessage) *yekbar.Message { return new(h.Message) }

func (p *fakeConsumer) Warnings() []yekbar.Warning { return nil }
func (p *fakeConsumer) WhyAlone() error            { return nil }

func (p *fakeConsumer) Check(ctx context.Context) error {
	return must.Get(storage.Of(p.usedStore())).Check(ctx)
}

func (p *fakeConsumer) FindClaim(ctx context.Context, m *yekbar.Message) (yekbar.Claimed, error) {
	claim, err := p.Identify(m)
	if err != nil {
		return yekbar.Claimed{}, err
	}
	return must.Get(storage.Of(p.usedStore())).Claim(ctx, claim.Consumer, claim.MessageID)
}

func (p *fakeConsumer) Look(ctx context.Context, m *yekbar.Message) (claimed bool, err error) {
	_, err = p.FindClaim(ctx, m)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return false, nil
	}
	return err == nil, err
}

func (p *fakeConsumer) Identify(m *yekbar.Message) (yekbar.Claim, error) {
	id, err := m.Identity()
	return yekbar.Claim{Consumer: p.Name(), MessageID: id, Fingerprint: m.Fingerprint()}, err
}

func (p *fakeConsumer) Conflict(_ *yekbar.Message, claim yekbar.Claim, stored yekbar.Claimed) error {
	return claim.Conflict(stored)
}

func (p *fakeConsumer) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	r, err := p.call(ctx, m)
	if err == nil {
		claim, _ := p.Identify(m) // call has checked the ID
		_, err = p.usedStore().Attempt(ctx, []yekbar.Claim{claim}, func(context.Context, *memstore.Tx, []int) error { return nil })
	}
	return r, err
}

// call counts the call and runs process.
func (p *fakeConsumer) call(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	p.mu.Lock()
	if p.calls == nil {
		p.calls = map[string]int{}
	}
	p.calls[m.ID]++
	p.mu.Unlock()
	if _, err := m.Identity(); err != nil {
		return yekbar.Result{}, err
	}
	if p.process != nil {
		if err := p.process(ctx, m); err != nil {
			return yekbar.Result{}, err
		}
	}
	return yekbar.Result{Outcome: yekbar.Applied}, nil
}

func (p *fakeConsumer) ProcessBatch(ctx context.Context, ms []*yekbar.Message) []yekbar.BatchResult {
	panic("a fakeConsumer handles one message at a time")
}

func (p *fakeConsumer) ProcessInOrder(ctx context.Context, ms []*yekbar.Message) []yekbar.BatchResult {
	panic("a fakeConsumer handles one message at a time")
}

// callCount returns how often a message was processed.
func (p *fakeConsumer) callCount(id string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[id]
}

// ProcessHeld is like Process. If it succeeds, the message is no longer parked.
func (p *fakeConsumer) ProcessHeld(ctx context.Context, h *yekbar.HeldMessage) (yekbar.Result, error) {
	r, err := p.call(ctx, &h.Message)
	if err != nil {
		return r, err
	}
	claim := yekbar.Claim{Consumer: h.Consumer, MessageID: h.MessageID, FromParked: true}
	_, err = p.usedStore().Attempt(ctx, []yekbar.Claim{claim}, func(context.Context, *memstore.Tx, []int) error { return nil })
	return r, err
}

func (p *fakeConsumer) usedStore() yekbar.Store[*memstore.Tx] {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.store == nil {
		p.store = memtest.New()
	}
	return p.store
}
