// Package operatorpause knows whether an operator has paused the consumer.
package operatorpause

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// AskEvery is how often a worker asks the database whether an operator has
// paused its consumer.
const AskEvery = 2 * time.Second

// AnswerLasts is how long an answer counts. The other second is for the claim to reach the database.
const AnswerLasts = settings.RenameNotice - time.Second

// State knows whether an operator has paused the consumer.
type State struct {
	store    yekbar.OperatorStore
	consumer string
	log      *slog.Logger
	changed  func(paused bool, by yekbar.Actor)

	answering sync.Mutex                   // held while an answer is carried out
	askedAt   atomic.Pointer[time.Time]    // for the newest answer
	renamed   atomic.Bool                  // a rename has made the pause
	by        atomic.Pointer[yekbar.Actor] // who made the last pause

	mu            sync.Mutex
	paused        bool
	cancelReceive context.CancelFunc // ends the running call of Receive
}

func New(store yekbar.OperatorStore, consumer string, log *slog.Logger, changed func(paused bool, by yekbar.Actor)) *State {
	return &State{store: store, consumer: consumer, log: log, changed: changed, cancelReceive: func() {}}
}

func (p *State) IsPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused
}

// ReceiveContext returns a context for Receive that ends when the consumer is
// paused.
func (p *State) ReceiveContext(ctx context.Context) (context.Context, context.CancelFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	p.cancelReceive = cancel
	if p.paused {
		cancel()
	}
	return ctx, cancel
}

// EndReceive ends the running call of Receive, as a pause does.
func (p *State) EndReceive() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cancelReceive()
}

func (p *State) set(paused bool) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed = p.paused != paused
	p.paused = paused
	if paused {
		p.cancelReceive()
	}
	return changed
}

// AnsweredAt returns when the newest answer was asked for, or the zero time.
func (p *State) AnsweredAt() time.Time {
	if at := p.askedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// IsOld reports whether the last answer counts no more, as after a freeze or an outage.
func (p *State) IsOld() bool {
	asked := p.askedAt.Load()
	return asked != nil && time.Since(*asked) > AnswerLasts
}

// Ask asks the database whether the consumer is paused. Without an answer
// nothing changes. While the consumer is paused, the worker fetches nothing and
// begins nothing. It keeps its messages and extends their leases.
func (p *State) Ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	asked := time.Now()
	by, paused, err := p.store.Paused(ctx, p.consumer)
	if err != nil {
		err = errors.Join(err, ctx.Err()) // a driver may have an error of its own for a cancelled query
	}

	p.answering.Lock()
	defer p.answering.Unlock()
	if newest := p.askedAt.Load(); newest != nil && asked.Before(*newest) {
		return nil
	}
	if !request.Unanswered(err) {
		defer p.askedAt.Store(&asked) // last, so that checkName sees the answer
	}
	if err != nil {
		if ctx.Err() == nil {
			p.log.Debug("whether the consumer is paused could not be read", "error", err)
		}
		return err
	}
	if paused {
		p.by.Store(&by)
	}
	p.renamed.Store(paused && by == settings.Renamed())
	if p.set(paused) {
		p.changed(paused, by)
	}
	return nil
}

// IsForRename reports whether a rename has made the present pause.
func (p *State) IsForRename() bool { return p.renamed.Load() }

// LastActor returns who made the last pause, or nil.
func (p *State) LastActor() *yekbar.Actor { return p.by.Load() }
