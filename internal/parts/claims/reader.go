package claims

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// A Consumer is the part of a worker.Processor that describes its claims.
type Consumer interface {
	Name() string
	Retention() time.Duration
	Identify(m *yekbar.Message) (yekbar.Claim, error)
	FindClaim(ctx context.Context, m *yekbar.Message) (yekbar.Claimed, error)
	Ignores(m *yekbar.Message) bool
}

// A Reader finds claims in the database. An id in its methods is a claim's key, as in
// yekbar.Claim.MessageID.
type Reader struct {
	// Names has the consumer's former names, and then its present name.
	Names []string

	consumer string
	finder   Consumer

	store storage.Backend
	limit Limit
}

// A Limit returns the context for one read.
type Limit func(context.Context) (context.Context, context.CancelFunc)

// NewReader returns a Reader for a consumer.
func NewReader(store storage.Backend, consumer Consumer, formerNames []string, limit Limit) Reader {
	name := consumer.Name()
	return Reader{
		Names:    append(slices.Clone(formerNames), name),
		consumer: name,
		finder:   consumer,
		store:    store,
		limit:    limit,
	}
}

// Has reports whether the consumer has a claim with this key.
func (r Reader) Has(ctx context.Context, id string) (bool, error) {
	_, known, err := r.Find(ctx, id)
	return known, err
}

// Find reads the consumer's claim with this key. The Reader's Limit says when the read ends.
func (r Reader) Find(ctx context.Context, id string) (c yekbar.Claimed, known bool, err error) {
	ctx, cancel := r.limit(ctx)
	defer cancel()

	c, err = r.store.Claim(ctx, r.consumer, id)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}

// FindOf reads the claim of the message m, whose key is id. Unlike [Reader.Find], it doesn't count
// the claim of another, ignored message with the same ID.
func (r Reader) FindOf(ctx context.Context, id string, m *yekbar.Message) (c yekbar.Claimed, known bool, err error) {
	c, known, err = r.Find(ctx, id)

	// Only the consumer knows whether such a claim counts for m. It reads the claim again, and its
	// result is returned, because a copy of m may have replaced c meanwhile.
	if known && messageids.IsIgnored(c.Result) {
		return r.askConsumer(ctx, m)
	}
	return c, known, err
}

// askConsumer has the consumer find the claim of a message.
func (r Reader) askConsumer(ctx context.Context, m *yekbar.Message) (c yekbar.Claimed, known bool, err error) {
	ctx, cancel := r.limit(ctx)
	defer cancel()

	c, err = r.finder.FindClaim(ctx, m)
	if errors.Is(err, yekbar.ErrNoClaim) {
		return c, false, nil
	}
	return c, err == nil, err
}

// Ignores reports whether yekbar.Config.Ignore keeps a message from the handler.
func (r Reader) Ignores(m *yekbar.Message) bool { return r.finder.Ignores(m) }

// A BatchRead is one of two methods: trail.Reader.Claims reads at once, and
// trail.Reader.ClaimsOnBeat shares a statement with the other workers of the process.
type BatchRead func(trail.Reader, context.Context, []trail.ClaimKey) (map[trail.ClaimKey]trail.Claim, error)

// FindAll reads several claims with one statement, and returns them by key.
func (r Reader) FindAll(ctx context.Context, read BatchRead, ids []string) (map[string]trail.Claim, error) {
	byID := map[string]trail.Claim{}
	if len(ids) == 0 {
		return byID, nil
	}

	ctx, cancel := r.limit(ctx)
	defer cancel()

	keys := make([]trail.ClaimKey, len(ids))
	for i, id := range ids {
		keys[i] = trail.ClaimKey{Consumer: r.consumer, Key: id}
	}

	found, err := read(r.store.Trail(), ctx, keys)
	for key, claim := range found {
		byID[key.Key] = claim
	}
	return byID, err
}

// WasForgotten reports whether the audit log says that an operator has deleted a claim.
func (r Reader) WasForgotten(ctx context.Context, id string) (bool, error) {
	filter := yekbar.AuditFilter{
		Consumer:  r.consumer,
		MessageID: id,
		NoDetail:  true,
		Limit:     ShortScan,
	}
	for entry, err := range r.store.Audit(ctx, filter) {
		if err != nil {
			return false, err
		}
		if entry.Action == audit.Forget && entry.MessageID == id {
			return true, nil
		}
	}
	return false, nil
}
