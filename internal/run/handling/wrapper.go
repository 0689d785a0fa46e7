package handling

import "context"

type wrapperKey struct{}

// WithWrapper returns a context for Consumer.Process. The user's code then gets the
// result of wrap as its context, and the store keeps its own. The package yekbartest
// makes statements fail in this way.
func WithWrapper(ctx context.Context, wrap func(context.Context) context.Context) context.Context {
	return context.WithValue(ctx, wrapperKey{}, wrap)
}

// Wrap returns the context to give to the user's code: usually ctx itself.
func Wrap(ctx context.Context) context.Context {
	if wrap, ok := ctx.Value(wrapperKey{}).(func(context.Context) context.Context); ok {
		return wrap(ctx)
	}
	return ctx
}
