// Package claims reads claims outside the transactions of handlers.
package claims

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/trail"
	"github.com/yekbar-go/yekbar/worker/internal/request"
)

// A Consumer is the part of a worker.Processor that describes its claims.
type Consumer interface {
	Name() string
	Retention() time.Duration
	Identify(m *yekbar.Message) (yekbar.Claim, error)
}

// A Reader looks for messages in the database, outside the transactions of handlers.
type Reader struct {
	store    yekbar.OperatorStore // if it is nil, only has and find may be called
	finder   claimFinder          // nil if the Processor lacks these methods
	batch    trail.BatchReader    // nil if the store must be asked for each claim
	consumer string
	identify func(*yekbar.Message) (yekbar.Claim, error)
	Names    []string // the former names, and then the present one
}

func NewReader(can *abilities.Set, p Consumer, formerNames []string) Reader {
	consumer := p.Name()
	finder, _ := p.(claimFinder)
	return Reader{
		finder: finder, identify: p.Identify,
		store: can.Operator, batch: trail.BatchReaderFor(can.Links, can.Operator),
		consumer: consumer, Names: append(slices.Clone(formerNames), consumer),
	}
}

// Has reports whether the consumer has a claim of a message.
func (r Reader) Has(ctx context.Context, id string) (bool, error) {
	_, known, err := r.Find(ctx, id)
	return known, err
}

// Find reads the consumer's claim of a message.
func (r Reader) Find(ctx context.Context, id string) (c yekbar.Claimed, known bool, err error) {
	if r.store == nil {
		return c, false, nil
	}
	ctx, cancel := request.Detached(ctx)
	defer cancel()
	c, err = r.store.Claim(ctx, r.consumer, id)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}

// A BatchRead is one of the two ways in which a trail.BatchReader reads claims.
type BatchRead func(trail.BatchReader, context.Context, []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error)

// FindAll reads the consumer's claims of messages with one statement, and returns them by ID. If
// the store can't do that, it finds none.
func (r Reader) FindAll(ctx context.Context, read BatchRead, ids []string) (map[string]trail.Claim, error) {
	byID := map[string]trail.Claim{}
	if r.batch == nil || len(ids) == 0 {
		return byID, nil
	}
	ctx, cancel := request.Detached(ctx)
	defer cancel()

	keys := make([]trail.ClaimKey, len(ids))
	for i, id := range ids {
		keys[i] = trail.ClaimKey{Consumer: r.consumer, Key: id}
	}
	found, err := read(r.batch, ctx, keys)
	for k, c := range found {
		byID[k.Key] = c
	}
	return byID, err
}

// A claimFinder is a Processor that knows more about a message's claim than its key.
type claimFinder interface {
	FindClaim(ctx context.Context, m *yekbar.Message) (yekbar.Claimed, error)
	Ignores(m *yekbar.Message) bool
}

var _ claimFinder = (*yekbar.Consumer[int])(nil)

// Ignores reports whether yekbar.Config.Ignore keeps a message from the handler.
func (r Reader) Ignores(m *yekbar.Message) bool { return r.finder != nil && r.finder.Ignores(m) }

// FindOf is find for a message. It doesn't count the claim of an ignored message with the same ID.
func (r Reader) FindOf(ctx context.Context, id string, m *yekbar.Message) (c yekbar.Claimed, known bool, err error) {
	c, known, err = r.Find(ctx, id)
	if known && messageids.IsIgnored(c.Result) {
		return r.consumerFinds(ctx, m) // a copy of the message may have replaced c meanwhile
	}
	return c, known, err
}

func (r Reader) consumerFinds(ctx context.Context, m *yekbar.Message) (c yekbar.Claimed, known bool, err error) {
	if r.finder == nil {
		return c, false, nil
	}
	ctx, cancel := request.Detached(ctx)
	defer cancel()

	c, err = r.finder.FindClaim(ctx, m)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}

// WasForgotten reports whether an operator has deleted a claim.
func (r Reader) WasForgotten(ctx context.Context, id string) (bool, error) {
	for e, err := range r.store.Audit(ctx, yekbar.AuditFilter{Consumer: r.consumer, MessageID: id, NoDetail: true, Limit: FirstLook}) {
		if err != nil {
			return false, err
		}
		if e.Action == audit.Forget && e.MessageID == id {
			return true, nil
		}
	}
	return false, nil
}
