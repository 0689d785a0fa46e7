package effect

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/messageids"
	"github.com/yekbar-go/yekbar/worker"
)

// This file makes and plans effects. perform.go performs them.

// keyHeader is the header of a planned message that has its idempotency key.
const keyHeader = "Idempotency-Key"

// A Call is one call to the destination.
type Call struct {
	// Message is what was planned.
	*yekbar.Message
	// Key is the idempotency key to send. It was stored when the effect was planned,
	// and is the same in each call. No other effect has it. The default is a UUID of
	// 36 characters.
	Key string
}

// A DoFunc makes the call, outside any transaction, and returns what the destination
// answered. A refusal such as a declined card is an answer too. The answer is stored
// with the claim, so return only what you need of it. An error says what happens next:
//
//   - [NotDone] and [Unreachable]: the call did nothing. It is made again.
//   - yekbar.Permanent: the call did nothing, and a repeat doesn't help. The effect
//     is dead, with the reason yekbar.ReasonPermanent.
//   - any other error: the call may have taken effect. Config.Repeat and Config.Ask
//     say what to do.
//
// For yekbar.RetryAfter the next call waits that long.
//
// An http.Client repeats some requests by itself. Use [HTTPClient], and [SMTP] for
// e-mail. The worker sees their requests. If one of them may have taken effect, the call is
// unclear whatever the error says: see [NothingDone].
type DoFunc func(ctx context.Context, c *Call) (answer []byte, err error)

// A ThenFunc makes the change that follows from the answer. If its transaction fails,
// it is called again, with the same answer. The call is not made again.
type ThenFunc[Tx any] func(ctx context.Context, tx Tx, c *Call, answer []byte) error

// An Effect is a kind of call to another system. Transactions plan such calls, and
// any number of workers make them. It is safe for concurrent use.
type Effect[Tx any] struct {
	store  yekbar.Store[Tx]
	calls  callStores
	do     DoFunc
	then   ThenFunc[Tx]
	config Config
	// consumer applies a planned message. Its handler is the ThenFunc.
	consumer *yekbar.Consumer[Tx]
}

// callStores are the abilities of the store that a worker needs.
type callStores struct {
	yekbar.EffectStore
	yekbar.EffectOperator
	claims yekbar.OperatorStore
}

func findCallStores(s any) (c callStores, ok bool) {
	var has [3]bool
	c.EffectStore, has[0] = yekbar.Find[yekbar.EffectStore](s)
	c.EffectOperator, has[1] = yekbar.Find[yekbar.EffectOperator](s)
	c.claims, has[2] = yekbar.Find[yekbar.OperatorStore](s)
	return c, has == [3]bool{true, true, true}
}

// New returns an effect. It reports all problems of the configuration at once, and
// connects to nothing.
//
// name is stored with each planned message, as the name of a consumer. To change it,
// use worker.Config.FormerNames. then may be nil. The error is yekbar.ErrUnsupported
// if the store can't keep effects.
func New[Tx any](name string, s yekbar.Store[Tx], do DoFunc, then ThenFunc[Tx], c Config) (*Effect[Tx], error) {
	c = c.withDefaults()
	problems := []error{c.validate()}
	if do == nil {
		problems = append(problems, errors.New("yekbar/effect: the DoFunc is nil"))
	}
	e := &Effect[Tx]{store: s, do: do, then: then, config: c}
	if s != nil {
		var ok bool
		if e.calls, ok = findCallStores(s); !ok || !s.Features().Effects {
			problems = append(problems, fmt.Errorf("yekbar/effect: %T can't keep effects: %w", s, yekbar.ErrUnsupported))
		}
	}
	consumer, err := yekbar.NewResultConsumer(name, s, e.apply, c.Consumer)
	if err := errors.Join(append(problems, err)...); err != nil {
		return nil, fmt.Errorf("yekbar/effect: can't create effect %q: %w", name, err)
	}
	e.consumer = consumer
	return e, nil
}

// Name returns the name given to New.
func (e *Effect[Tx]) Name() string { return e.consumer.Name() }

// Plan has the call made that m describes, if and only if tx commits. tx is a
// handler's transaction or one of your own. m.ID identifies the effect, for example
// by the order that it belongs to. If it is empty, Plan fills it in: in a handler, so
// that it is the same when the handler runs again.
//
// If an effect with this ID was planned before, Plan does nothing. If that one had
// another payload, the error is a *yekbar.ConflictError.
//
// Effects with the same OrderingKey are performed one after the other, in the order
// in which they were planned. For that, Plan waits until other transactions have
// ended that planned an effect with this key. Effects without a key don't wait.
func (e *Effect[Tx]) Plan(ctx context.Context, tx Tx, m *yekbar.Message) error {
	bound, err := e.store.Bind(tx)
	if err != nil {
		return e.planError(m, err)
	}
	session, ok := bound.(yekbar.EffectSession)
	if !ok {
		return e.planError(m, fmt.Errorf("%T can't plan effects: %w", bound, yekbar.ErrUnsupported))
	}
	installation, err := session.Installation(ctx)
	if err != nil {
		return e.planError(m, err)
	}
	if m.ID == "" {
		m.ID = e.newID(ctx, installation, m)
	}
	claim, err := e.consumer.Identify(m)
	if err != nil {
		return e.planError(m, err)
	}
	planned := *m
	planned.Header = append(yekbar.Header(nil), m.Header...)
	key, err := e.newKey(installation, claim.MessageID, m)
	if err != nil {
		return e.planError(m, err)
	}
	if e.config.OnPlan != nil {
		changed := planned
		e.config.OnPlan(ctx, &changed)
		planned.Header = changed.Header
	}
	planned.Header.Set(keyHeader, key)
	got, err := session.PlanEffect(ctx, &yekbar.HeldMessage{
		Consumer: claim.Consumer, MessageID: claim.MessageID, Fingerprint: claim.Fingerprint, Message: planned,
		State: yekbar.StateParked, Reason: yekbar.ReasonPlanned, Ordered: m.OrderingKey != "",
	}, claim.Wait)
	if err == nil && e.config.Consumer.OnConflict == yekbar.SetAside {
		err = claim.Conflict(got)
	}
	if err != nil {
		return e.planError(m, err)
	}
	return nil
}

func (e *Effect[Tx]) planError(m *yekbar.Message, err error) error {
	return fmt.Errorf("yekbar/effect: %q: message %q is not planned: %w", e.Name(), m.ID, err)
}

func (e *Effect[Tx]) newKey(installation, messageID string, m *yekbar.Message) (string, error) {
	if e.config.Key == nil {
		return messageids.Derive("effect key", installation, e.Name(), messageID), nil
	}
	key := e.config.Key(m)
	if key == "" {
		return "", errors.New("Config.Key returned no key")
	}
	return key, nil
}

// newID returns the ID of a message that has none.
func (e *Effect[Tx]) newID(ctx context.Context, installation string, m *yekbar.Message) string {
	cause, ok := yekbar.CauseFrom(ctx)
	if memory := messageids.MemoryFrom(ctx); ok && cause.MessageID != "" && memory != nil {
		return memory.Next(installation, cause.Consumer, cause.MessageID, "effect", e.Name(), m.Type, m.OrderingKey)
	}
	return messageids.New(time.Now())
}

// Worker returns a worker that performs the planned effects. Any number of processes
// may run one. See the package worker for what it does in an outage, and for its
// limits:
//
//   - While nothing answers, it tries one effect at a time.
//   - Config.MaxAttempts counts calls that did nothing, and failures of the ThenFunc
//     and of Ask. Unclear calls count only with Repeat: Forever.
//   - Config.StartTimeout is how long the effects of a process that died wait for
//     another one.
//   - Config.Grace is by default long enough for a call and its ThenFunc to end. Give
//     the process as long before it is killed: a call that is cut off is unclear.
//   - Config.DeadKeys says whether later effects of an ordering key wait for one that
//     a person must settle. Default: they go on.
func (e *Effect[Tx]) Worker(c worker.Config) (*worker.Worker, error) {
	log := c.Logger
	if log == nil {
		log = slog.Default()
	}
	p := &performer[Tx]{Consumer: e.consumer, effect: e, log: log.With("consumer", e.Name())}
	if c.Grace == 0 {
		c.Grace = p.Timeout()
	}
	return worker.New(newSource(e.store), p, c)
}
