package yekbar

import (
	"fmt"
	"strings"
)

// checkWrapper refuses a store that declares Features which [Find] can't reach. That is the sign of
// a wrapper without the method Unwrap. It would also hide the checks of the pool and of the tables.
func checkWrapper(store any) error {
	s, ok := store.(interface{ Features() Features })
	if !ok {
		return nil
	}

	// A wrapper whose Unwrap returns nil hides the rest on purpose.
	wrapper := innermost(store)
	if wrapper == nil {
		return nil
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
		return nil
	}

	// Features doesn't declare StandbyStore, so the wrapped store may or may not implement it.
	if lacks[StandbyStore](store) {
		off = append(off, "any wait for a standby")
	}
	return fmt.Errorf("yekbar: the store, a %T, hides the store that it wraps, which switches off %s: "+
		"give it a method Unwrap() any that returns the wrapped store", wrapper, strings.Join(off, ", "))
}

// innermost follows the method Unwrap to its end.
func innermost(store any) any {
	for {
		wrapper, ok := store.(interface{ Unwrap() any })
		if !ok {
			return store
		}
		store = wrapper.Unwrap()
	}
}
