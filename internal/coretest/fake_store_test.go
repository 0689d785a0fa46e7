package coretest

import (
	"context"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A fakeStore fails where a test wants it to. Its transactions are lists of
// functions that are called at COMMIT. (memstore and the real databases have
// their own tests.)
type fakeStore struct {
	storage.Backend // nil, so a method panics unless this file has it

	mu      sync.Mutex
	rows    map[string]yekbar.Claimed
	effects map[string]int
	held    []*yekbar.HeldMessage
	calls   [][]string // message IDs of each Attempt
	checks  int

	// These may be nil.
	atClaim  func(call int, claims []yekbar.Claim) error
	atCommit func(call int, claims []yekbar.Claim) (err error, committed bool)
	atHold   func(h *yekbar.HeldMessage) error
	check    func(call int) error
	validate error
}

type fakeTx struct {
	of     *fakeStore
	ctx    context.Context
	commit []func()
	writes []string
}

// Add counts an effect once more when the transaction commits.
func (tx *fakeTx) Add(effect string) {
	tx.writes = append(tx.writes, effect)
	tx.commit = append(tx.commit, func() { tx.of.effects[effect]++ })
}

func newFakeStore() *fakeStore {
	return &fakeStore{rows: map[string]yekbar.Claimed{}, effects: map[string]int{}}
}

func (f *fakeStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *fakeTx, []int) error) ([]yekbar.Claimed, error) {
	f.mu.Lock()
	call := len(f.calls)
	ids := make([]string, len(claims))
	for i, c := range claims {
		ids[i] = c.MessageID
	}
	f.calls = append(f.calls, ids)
	if err := ctx.Err(); err != nil {
		f.mu.Unlock()
		return nil, err
	}
	if f.atClaim != nil {
		if err := f.atClaim(call, claims); err != nil {
			f.mu.Unlock()
			return nil, err
		}
	}
	answer := make([]yekbar.Claimed, len(claims))
	var fresh []int
	for i, c := range claims {
		if row, ok := f.rows[c.Consumer+c.MessageID]; ok {
			answer[i] = row
		} else {
			fresh = append(fresh, i)
			answer[i] = yekbar.Claimed{Fresh: true, At: time.Unix(1, 0)}
		}
	}
	f.mu.Unlock()
	tx := &fakeTx{of: f, ctx: ctx}
	if len(fresh) > 0 {
		if err := fn(ctx, tx, fresh); err != nil {
			return nil, err
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var err error
	committed := true
	if f.atCommit != nil {
		err, committed = f.atCommit(call, claims)
	}
	if committed {
		for _, i := range fresh {
			c := claims[i]
			row := f.rows[c.Consumer+c.MessageID]
			row.State, row.Fingerprint, row.At = yekbar.StateApplied, c.Fingerprint, answer[i].At
			f.rows[c.Consumer+c.MessageID] = row
		}
		for _, do := range tx.commit {
			do()
		}
	}
	if err != nil {
		return nil, err
	}
	return answer, nil
}

func (f *fakeStore) Bind(tx *fakeTx) (yekbar.Session, error) { return fakeSession{tx: tx}, nil }

func (*fakeStore) InTx(context.Context, func(context.Context, *fakeTx) error) error {
	panic("not for use")
}

func (*fakeStore) Unwrap() any { return nil }

func (f *fakeStore) Validate() error { return f.validate }

func (*fakeStore) PoolGuarded() error { return nil }

// Claim finds nothing. So each duplicate needs a call of Attempt, where a test can make it fail.
func (*fakeStore) Claim(context.Context, string, string) (yekbar.Claimed, error) {
	return yekbar.Claimed{}, yekbar.ErrNoClaim
}

func (f *fakeStore) Check(context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checks++
	if f.check == nil {
		return nil
	}
	return f.check(f.checks)
}

func (f *fakeStore) Hold(_ context.Context, h *yekbar.HeldMessage, _ yekbar.Version) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.atHold != nil {
		if err := f.atHold(h); err != nil {
			return false, err
		}
	}
	f.held = append(f.held, h)
	row := f.rows[h.Consumer+h.MessageID]
	row.State, row.Fingerprint = h.State, h.Fingerprint
	f.rows[h.Consumer+h.MessageID] = row
	return true, nil
}

type fakeSession struct {
	storage.Session // nil, so a method panics unless this file has it

	tx *fakeTx
}

func (fakeSession) WatchUse() (used func() bool) {
	return func() bool { return true }
}

func (s fakeSession) Claim(_ context.Context, c yekbar.Claim) (yekbar.Claimed, error) {
	s.tx.of.mu.Lock()
	defer s.tx.of.mu.Unlock()
	if row, ok := s.tx.of.rows[c.Consumer+c.MessageID]; ok {
		return row, nil
	}
	s.tx.commit = append(s.tx.commit, func() {
		s.tx.of.rows[c.Consumer+c.MessageID] = yekbar.Claimed{State: yekbar.StateApplied, Fingerprint: c.Fingerprint}
	})
	return yekbar.Claimed{Fresh: true}, nil
}

func (s fakeSession) SetResult(_ context.Context, c yekbar.Claim, result []byte) error {
	s.tx.commit = append(s.tx.commit, func() {
		row := s.tx.of.rows[c.Consumer+c.MessageID]
		row.Result = result
		s.tx.of.rows[c.Consumer+c.MessageID] = row
	})
	return nil
}
