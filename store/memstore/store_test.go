package memstore_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/memfixture"
	"github.com/yekbar-go/yekbar/internal/storage/storetest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// TestStore runs the suite that every store must pass. The other tests are
// about what only memstore has.
func TestStore(t *testing.T) {
	storetest.Run(t, storetest.Fixture[*memstore.Tx]{New: memfixture.New, NewSingle: memfixture.New, Dialect: "memory"})
}

func Example() {
	store := memtest.New()
	consumer, err := yekbar.NewConsumer("inventory", store, func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		last, _ := tx.Get("orders")
		return tx.Put("orders", append(last, m.Payload...))
	}, yekbar.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for range 3 {
		result, err := consumer.Process(context.Background(), &yekbar.Message{ID: "order-17", Payload: []byte("17 ")})
		fmt.Println(result.Outcome, err)
	}
	orders, _ := store.Get("orders")
	fmt.Printf("orders: %s\n", orders)
	// Output:
	// applied <nil>
	// duplicate <nil>
	// duplicate <nil>
	// orders: 17
}

func claimOf(id string) yekbar.Claim {
	return yekbar.Claim{Consumer: "c", MessageID: id, Fingerprint: []byte("f")}
}

func begin(t *testing.T, s *memtest.Store) (*memstore.Tx, yekbar.Session) {
	t.Helper()
	tx, err := s.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	session, err := s.Bind(tx)
	if err != nil {
		t.Fatal(err)
	}
	return tx, session
}

// RollbackTo gives up a claim that was made after its savepoint. An attempt
// that waited for the claim then gets it.
func TestClaimGivenUpAtSavepoint(t *testing.T) {
	s := memtest.New()
	tx, session := begin(t, s)
	if err := tx.Savepoint("sp"); err != nil {
		t.Fatal(err)
	}
	if got, err := session.Claim(t.Context(), claimOf("m")); err != nil || !got.Fresh {
		t.Fatal(got, err)
	}
	var waiting sync.WaitGroup
	waiting.Go(func() {
		c := claimOf("m")
		c.Wait = time.Minute
		got, err := s.Attempt(t.Context(), []yekbar.Claim{c}, func(context.Context, *memstore.Tx, []int) error { return nil })
		if err != nil || !got[0].Fresh {
			t.Errorf("the attempt that waited: %+v, %v; want a new claim", got, err)
		}
	})
	if err := s.AwaitWaiters(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if err := tx.RollbackTo("sp"); err != nil {
		t.Fatal(err)
	}
	waiting.Wait()
	if err := tx.Commit(t.Context()); err != nil {
		t.Error(err)
	}
	if s.Claims() != 1 {
		t.Errorf("%d claims", s.Claims())
	}
}

// Of two transactions that read the same key and write it, the second can't
// commit.
func TestLostUpdateIsRefused(t *testing.T) {
	s := memtest.New()
	a, _ := begin(t, s)
	b, _ := begin(t, s)
	for _, tx := range []*memstore.Tx{a, b} {
		if _, ok := tx.Get("k"); ok {
			t.Fatal("k is there")
		}
		if err := tx.Insert("k", []byte("v")); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Commit(t.Context()); err != nil {
		t.Error(err)
	}
	if err := b.Commit(t.Context()); !errors.Is(err, yekbar.ErrTransient) {
		t.Errorf("COMMIT of the second transaction: %v, want ErrTransient", err)
	}
}

// A session refuses a transaction of another store, and a result without a
// claim. After such a failure the transaction can't commit.
func TestSessionRefuses(t *testing.T) {
	s := memtest.New()
	if _, err := s.Bind(nil); err == nil {
		t.Error("Bind(nil)")
	}
	foreign, _ := begin(t, memtest.New())
	if _, err := s.Bind(foreign); err == nil {
		t.Error("Bind of another store's transaction")
	}

	tx, session := begin(t, s)
	if err := session.SetResult(t.Context(), claimOf("m"), []byte("r")); err == nil {
		t.Error("a result without a claim")
	}
	if err := tx.Commit(t.Context()); !errors.Is(err, yekbar.ErrRolledBack) {
		t.Errorf("Commit after a failed SetResult: %v, want ErrRolledBack", err)
	}
	if err := tx.Commit(t.Context()); !errors.Is(err, yekbar.ErrTxDone) {
		t.Errorf("a second Commit: %v", err)
	}
	if err := tx.Rollback(); !errors.Is(err, yekbar.ErrTxDone) {
		t.Errorf("Rollback after Commit: %v", err)
	}

	_, session = begin(t, s)
	for range 2 {
		if err := session.SetResult(t.Context(), claimOf("m"), nil); err == nil {
			t.Error("SetResult without a claim, or after a failure, returned no error")
		}
	}
}

// The store keeps a copy of a held message with all its fields, until it is
// applied.
func TestHeldIsKeptWhole(t *testing.T) {
	s := memtest.New()
	h := &yekbar.HeldMessage{
		Consumer: "c", MessageID: "m", State: yekbar.StateParked, Reason: yekbar.ReasonPermanent, Fingerprint: []byte("f"),
		Raw: []byte("raw"), Errors: []string{"e"}, Attempts: 1,
		Message: yekbar.Message{ID: "m", Header: yekbar.Header{{Name: "h", Value: []byte("v")}}, Payload: []byte("p")},
	}
	if ok, err := s.Hold(t.Context(), h, storage.AnyVersion); err != nil || !ok {
		t.Fatal(ok, err)
	}
	h.Raw[0], h.Errors[0], h.Message.Payload[0], h.Message.Header[0].Value[0], h.Fingerprint[0] = 'x', "x", 'x', 'x', 'x'
	kept := heldBy(t, s)
	if len(kept) != 1 {
		t.Fatalf("%d are held", len(kept))
	}
	got := fmt.Sprintf("%s %s %s %s %s", kept[0].Raw, kept[0].Errors[0], kept[0].Message.Payload, kept[0].Message.Header.Get("h"), kept[0].Fingerprint)
	if want := "raw e p v f"; got != want {
		t.Errorf("held %q, want %q", got, want)
	}
	if kept[0].At.IsZero() {
		t.Error("At is not set")
	}

	c := claimOf("m")
	c.FromParked = true
	if _, err := s.Attempt(t.Context(), []yekbar.Claim{c}, func(context.Context, *memstore.Tx, []int) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if n := len(heldBy(t, s)); n != 0 {
		t.Errorf("%d are held after the parked one was applied", n)
	}
}

func heldBy(t *testing.T, s *memtest.Store) (all []*yekbar.HeldMessage) {
	t.Helper()
	for h, err := range s.Held(t.Context(), yekbar.HeldFilter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, h)
	}
	return all
}

// AwaitWaiters returns when its context ends.
func TestAwaitWaitersEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := memtest.New().AwaitWaiters(ctx, 1); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// Others don't see the claim of an attempt before its COMMIT.
func TestClaimOfAnAttemptInFlight(t *testing.T) {
	s := memtest.New()
	_, err := s.Attempt(t.Context(), []yekbar.Claim{claimOf("m")}, func(ctx context.Context, _ *memstore.Tx, _ []int) error {
		if got, err := s.Claim(ctx, "c", "m"); err == nil {
			t.Errorf("a claim in flight is seen: %+v", got)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Claim(t.Context(), "c", "m"); err != nil || got.State != yekbar.StateApplied {
		t.Error(got, err)
	}
}
