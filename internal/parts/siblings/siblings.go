// Package siblings tells the workers of a service the names of its parts. A worker can't mistake
// one of them for its own former name.
//
// The names travel in the context of Run, because a worker's exported API has no place for them.
package siblings

import "context"

type key struct{}

// With returns a context for the parts with these names.
func With(ctx context.Context, names []string) context.Context {
	return context.WithValue(ctx, key{}, names)
}

// Of returns the names. It returns nil outside of a service.
func Of(ctx context.Context) []string {
	names, _ := ctx.Value(key{}).([]string)
	return names
}
