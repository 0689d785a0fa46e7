// Package keyfilter lets a worker ask HoldingStore.HeldKeys for a part of the keys.
//
// The filter travels in the context. So it passes through every wrapper of a store. A
// store that doesn't know it returns all keys, which is a right answer to every filter.
package keyfilter

import "context"

// A Filter says which held keys the caller needs. The zero value asks for all.
type Filter struct {
	Among []string // if not empty: only these keys matter
	Limit int      // if not 0: any this many keys are enough
}

type key struct{}

// With returns a context for one call of HeldKeys.
func With(ctx context.Context, f Filter) context.Context { return context.WithValue(ctx, key{}, f) }

// From returns the filter that With has set.
func From(ctx context.Context) Filter {
	f, _ := ctx.Value(key{}).(Filter)
	return f
}
