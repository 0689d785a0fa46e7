package pgxstore

import (
	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/sessions"
)

// The tests don't compile if the consumer asks for other signatures than those of a session.
var (
	_ sessions.Executor[yekbar.Statement] = (*session)(nil)
	_ sessions.UseWatcher                 = (*session)(nil)
)
