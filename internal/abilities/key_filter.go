package abilities

import "context"

// A KeyFilter asks yekbar.HoldingStore.HeldKeys for a part of the keys. The zero value asks for all.
//
// It travels in the context, because that method's arguments are released. So it also passes
// through every wrapper of a store. A store that doesn't know it returns all keys, which is a right
// answer to every filter.
type KeyFilter struct {
	Among []string // if not empty: only these keys matter
	Limit int      // if not 0: any this many keys are enough
}

type filterKey struct{}

// WithKeyFilter returns a context for one call of HeldKeys.
func WithKeyFilter(ctx context.Context, f KeyFilter) context.Context {
	return context.WithValue(ctx, filterKey{}, f)
}

// KeyFilterOf returns the filter that WithKeyFilter has set.
func KeyFilterOf(ctx context.Context) KeyFilter {
	f, _ := ctx.Value(filterKey{}).(KeyFilter)
	return f
}
