package memstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/trail"
)

// A backend is all of a store but the few methods that users call.
type backend struct {
	config Config

	mu     sync.Mutex // guards all fields below, and every Tx
	data   map[string]value
	claims map[claimKey]claim   // committed claims
	flying map[claimKey]*flight // claims of open transactions
	held   map[claimKey]yekbar.HeldMessage

	attempts  map[claimKey]attemptCount
	effects   map[claimKey]storage.EffectCalls
	entities  map[entityKey]yekbar.StoredEntity
	rates     map[string]storage.EffectRate
	consumers map[string]consumerRow
	positions map[string]map[string]string // by consumer and partition
	minutes   map[minuteKey]storage.WorkerMinute
	audit     []yekbar.AuditEntry
	batches   []batch
	links     []trail.Link
	keyLinks  []keyLink
	position  int64         // of the newest held message
	ahead     time.Duration // how far Later has moved the clock

	auditRemoved int64 // how many entries Reset has removed; their IDs are not used again

	outbox       outboxTables
	installation string
	isCopy       bool // see Dump

	waiters        int           // calls of await that are running
	waitersChanged chan struct{} // closed, and replaced, when waiters changes
}

type value struct {
	bytes   []byte
	version int // counts the changes of the key
}

type claimKey struct{ consumer, messageID string }

type claim struct {
	state       yekbar.State
	fingerprint []byte
	envelope    []byte
	result      []byte
	at          time.Time
}

// A flight stands for a database's row lock. An open transaction holds it on a claim or an
// ordering key, and the message is then "in flight". Other transactions wait until the flight has
// "landed", which means that the lock is released.
type flight struct {
	tx     *Tx
	landed chan struct{} // closed at COMMIT or rollback
}

var _ storage.Backend = (*backend)(nil)

func newBackend(c Config) *backend {
	return &backend{
		config: c,
		data:   map[string]value{},
		claims: map[claimKey]claim{},
		flying: map[claimKey]*flight{},
		held:   map[claimKey]yekbar.HeldMessage{},

		attempts:  map[claimKey]attemptCount{},
		effects:   map[claimKey]storage.EffectCalls{},
		entities:  map[entityKey]yekbar.StoredEntity{},
		rates:     map[string]storage.EffectRate{},
		consumers: map[string]consumerRow{},
		positions: map[string]map[string]string{},
		minutes:   map[minuteKey]storage.WorkerMinute{},

		outbox: outboxTables{
			rows:   map[int64]*outboxRow{},
			keys:   map[string]*outboxKey{},
			relays: map[string]time.Time{},
			adding: map[string]*flight{},
		},
		installation: rand.Text(),

		waitersChanged: make(chan struct{}),
	}
}

// Attempt implements yekbar.Store.
func (s *backend) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *Tx, []int) error) ([]yekbar.Claimed, error) {
	t, err := s.Begin(ctx)
	if err != nil {
		return nil, err
	}
	t.ownedByStore = true

	// This also ends the transaction if fn panics. After COMMIT it does nothing.
	defer t.rollback()

	// The claims come first. Until this transaction ends, other copies of its messages wait here.
	claimed := make([]yekbar.Claimed, len(claims))
	var fresh []int
	for _, i := range claimOrder(claims) {
		claimed[i], err = t.claim(ctx, claims[i])
		if err != nil {
			return nil, err
		}
		if claimed[i].Fresh {
			fresh = append(fresh, i)
		}
	}

	// If all messages are duplicates, the handler isn't called, and nothing is written.
	if len(fresh) == 0 {
		return claimed, nil
	}

	slices.Sort(fresh)
	if err := fn(ctx, t, fresh); err != nil {
		return nil, t.explain(ctx, err)
	}

	if err := t.commit(ctx); err != nil {
		return nil, err
	}
	return claimed, nil
}

// InTx implements yekbar.Store: it runs fn in a transaction without a claim.
func (s *backend) InTx(ctx context.Context, fn func(context.Context, *Tx) error) error {
	t, err := s.Begin(ctx)
	if err != nil {
		return err
	}
	t.ownedByStore = true

	// This also ends the transaction if fn panics. After COMMIT it does nothing.
	defer t.rollback()

	if err := fn(ctx, t); err != nil {
		return t.explain(ctx, err)
	}
	return t.commit(ctx)
}

// claimOrder returns the indices of claims in the order of their keys. All attempts claim
// in this order, so no two of them wait for each other.
func claimOrder(claims []yekbar.Claim) []int {
	order := make([]int, len(claims))
	for i := range order {
		order[i] = i
	}

	slices.SortFunc(order, func(i, j int) int {
		return cmp.Or(
			cmp.Compare(claims[i].Consumer, claims[j].Consumer),
			cmp.Compare(claims[i].MessageID, claims[j].MessageID),
		)
	})
	return order
}

// Begin begins a transaction that the caller ends with Commit or Rollback.
func (s *backend) Begin(ctx context.Context) (*Tx, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("memstore: begin: %w", err)
	}
	return &Tx{
		s:       s,
		reads:   map[string]int{},
		changes: changes{writes: map[string][]byte{}, claims: map[claimKey]claim{}},
	}, nil
}

// Get returns the committed value of a key.
func (s *backend) Get(key string) (value []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, ok := s.data[key]
	return slices.Clone(v.bytes), ok
}

// Claims returns the number of committed claims of all consumers.
func (s *backend) Claims() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.claims)
}
