package yekbar

import (
	"fmt"
	"strings"
)

// Features says what a store can do. The package storetest tests the features
// that are declared.
type Features struct {
	Batch      bool // several claims in one Attempt
	Savepoints bool // a handler can continue after a failed statement
	Statements bool // StatementStore
	Outbox     bool
	Effects    bool
	Attempts   bool // AttemptStore
	Holding    bool // HoldingStore
	Operator   bool // OperatorStore
	Retention  bool // RetentionStore
	Registry   bool // RegistryStore
	Positions  bool // PositionStore
	LockWait   bool // keeps to Claim.Wait
	Durable    bool // false for memstore
}

// Find looks for an optional interface in a store. If the store doesn't implement
// it, Find looks in the store that its method Unwrap() any returns, and so on. Use
// it only for interfaces without the type parameter Tx: a wrapped store may have
// another transaction type.
func Find[T any](store any) (T, bool) {
	for store != nil {
		if t, ok := store.(T); ok {
			return t, true
		}

		wrapper, ok := store.(interface{ Unwrap() any })
		if !ok {
			break
		}
		store = wrapper.Unwrap()
	}

	var zero T
	return zero, false
}

// HiddenFeatures returns a warning if a store declares Features that [Find] can't reach. That
// is the sign of a wrapper without the method Unwrap. Workers and consumers log it at their start.
func HiddenFeatures(store any) (w Warning, hidden bool) {
	s, ok := store.(interface{ Features() Features })
	if !ok {
		return w, false
	}

	f := s.Features()
	features := []struct {
		hidden bool
		what   string
	}{
		{f.Holding && lacks[HoldingStore](store), "dead letters and parked messages"},
		{f.Attempts && lacks[AttemptStore](store), "the count of attempts"},
		{f.Operator && lacks[OperatorStore](store), "pauses"},
		{f.Retention && lacks[RetentionStore](store), "retention"},
		{f.Registry && lacks[RegistryStore](store), "the checks of names and settings"},
		{f.Positions && lacks[PositionStore](store), "the check for a restore"},
	}

	var off []string
	for _, feature := range features {
		if feature.hidden {
			off = append(off, feature.what)
		}
	}
	if len(off) == 0 {
		return w, false
	}

	// Features doesn't declare StandbyStore, so the wrapped store may or may not implement it.
	if lacks[StandbyStore](store) {
		off = append(off, "any wait for a standby")
	}
	return Warning{
		Text: fmt.Sprintf("the store, a %T, hides the store that it wraps, which switches off %s", store, strings.Join(off, ", ")),
		Mend: "give it a method Unwrap() any that returns the wrapped store",
	}, true
}

func lacks[T any](store any) bool {
	_, ok := Find[T](store)
	return !ok
}
