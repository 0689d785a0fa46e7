package sim

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/parts/callerror"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// calls is the record of an effect's calls.
type calls struct {
	customer           *customer // also of the message or request that plans it
	taken              bool      // by a worker, at some time
	callKey            string    // of the first call
	caller             *process  // of the last call
	unclear, permitted int       // calls that may have taken effect; further calls that a person has allowed
}

// A customer is the provider's record of a message or a request. It outlives a restore.
type customer struct {
	name           string
	performed      int       // calls that took effect
	keys           []string  // of these calls
	firstPerformed time.Time // since a person last allowed another call
}

// newEffect returns the effect that a handler plans. It needs the lock.
func (p *process) newEffect(cause *item) *item {
	e := p.newItem("e", cause.key, "flaky", "flaky", "permanent", "poison", "panic")
	if cause.callHangs {
		e.kind = "timeout"
		e.failures = 1
	}
	if !p.on["generated"] {
		e.name = "e" + cause.name[1:]
	}
	if cause.customer == nil {
		cause.customer = &customer{name: cause.name}
	}
	e.id, e.customer, e.plannedAs = e.name, cause.customer, p.release.name[effectRole]
	return e
}

// remembersKey reports whether the provider still knows a repeated call. It does for as long
// as Config.Repeat, and the time for which a request may be late. It needs the lock.
func (w *world) remembersKey(c *customer) bool {
	return w.effect.Repeat > 0 && time.Since(c.firstPerformed)-provider.late <= w.effect.Repeat
}

// Bind lets the transaction after a call delete the record of its start, but only in every other
// process. Earlier releases delete it after COMMIT, and leave it if that fails.
func (s store) Bind(tx any) (yekbar.Session, error) {
	session, err := s.bind(tx)
	afterCall := false
	s.p.locked(func() { afterCall = s.p.afterCall[tx] })
	if err != nil || !afterCall || s.p.slot%2 == 0 {
		return session, err
	}
	return untidySession{session.(storage.Session)}, nil
}

// An untidySession leaves the records of attempts.
type untidySession struct{ storage.Session }

func (untidySession) ClearAttempts(context.Context, string, string) error { return nil }

func (s store) BeginCall(ctx context.Context, consumer, id string, version yekbar.Version, repeat time.Duration) (storage.EffectCalls, bool, error) {
	return call2(ctx, s.p, writes, "record-call "+id, func(ctx context.Context) (storage.EffectCalls, bool, error) {
		return s.beginCallChecked(ctx, consumer, id, version, repeat)
	})
}

func (s store) UndoCalls(ctx context.Context, consumer, id string, calls storage.EffectCalls) (bool, error) {
	return call(ctx, s.p, writes, "undo-calls "+id, func(ctx context.Context) (bool, error) { return s.Database.UndoCalls(ctx, consumer, id, calls) })
}

func (s store) SetAnswer(ctx context.Context, consumer, id string, answer []byte) error {
	return do(ctx, s.p, writes, "record-answer "+id, func(ctx context.Context) error { return s.Database.SetAnswer(ctx, consumer, id, answer) })
}

func (s store) FindCalls(ctx context.Context, consumer string, ids []string) (map[string]storage.EffectCalls, error) {
	return call(ctx, s.p, reads, "read-calls", func(ctx context.Context) (map[string]storage.EffectCalls, error) {
		return s.Database.FindCalls(ctx, consumer, ids)
	})
}

// charge calls the provider.
func (p *process) charge(ctx context.Context, e *effect.Call) (_ []byte, err error) {
	var it *item
	p.locked(func() {
		p.checkNoCopy(e.ID)
		if p.callsTooEarly(e.ID) {
			err = provider.refused
		} else if it, err = p.checkCall(e), p.useTurn(e.ID); err != nil {
			it.unclear--
		}
	})
	if err != nil {
		return nil, err
	}
	hangs := false
	err = do(ctx, p, provider, "call "+e.ID, func(context.Context) (err error) {
		p.locked(func() {
			if it.kind != "panic" { // that one fails in charged
				var kind string
				kind, err = p.failure(it)
				hangs = kind == "timeout"
			}
			if hangs {
				err = errFails
			}
			if err == nil {
				p.checkPerformed(it, e.Key)
			} else if it.kind == "flaky" && p.random.IntN(2) == 0 {
				err = mark.As(callerror.ErrDenied, err)
			}
		})
		return effect.NotDone(err)
	})
	if errors.Is(err, errFails) && hangs {
		_ = p.wait(ctx, timeout) // the provider has done nothing, however this ends
	}
	p.locked(func() {
		if effect.IsNotDone(err) {
			it.unclear--
		}
		if err != nil && !errors.Is(err, provider.refused) && (effect.IsNotDone(err) || p.effect.Repeat == effect.Forever) {
			p.about(it.id).failures++
		}
	})
	return []byte("paid"), err
}

// ask asks the provider whether a call took effect.
func (p *process) ask(ctx context.Context, e *effect.Call) (answer []byte, done bool, err error) {
	p.locked(func() { err = p.useTurn(e.ID) })
	if err != nil {
		return nil, false, err
	}
	answer, done, err = call2(ctx, p, provider, "ask "+e.ID, func(context.Context) (_ []byte, done bool, _ error) {
		p.locked(func() { done = slices.Contains(p.items[e.ID].customer.keys, e.Key) })
		return []byte("paid"), done, nil
	})
	if err != nil && !errors.Is(err, provider.refused) {
		p.locked(func() { p.about(e.ID).failures++ })
	}
	return answer, done, err
}

// charged is the change that follows a call.
func (p *process) charged(ctx context.Context, tx any, e *effect.Call, _ []byte) (err error) {
	p.locked(func() {
		it := p.items[e.ID]
		if it.customer.performed == 0 {
			p.violate("unperformed", "the change after %s is made, but no call took effect", it.name)
		}
		if it.kind == "panic" {
			if _, err = p.failure(it); err != nil {
				p.about(it.id).failures++
			}
		}
		p.afterCall[tx] = true
		p.atCommit(tx, func() { p.checkApplied(it, false) })
	})
	return errors.Join(err, p.db.insert(ctx, tx, e.ID))
}
