package plain

import "context"

// WhyStopped tells the log why a part stops that has run with ctx. It doesn't repeat the part's
// error, because the caller of Run reports that.
func WhyStopped(ctx context.Context) string {
	switch cause := context.Cause(ctx); cause {
	case nil:
		return "an error, which Run returns"
	case context.Canceled: //nolint:errorlint // a cause that wraps it says more
		return "it was asked to"
	default:
		return cause.Error()
	}
}
