package adapter

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/run/standstill"
)

// StoodStill reports whether the process has stood still in the last 15 s, for example at a
// breakpoint. Servers then end its connections and sessions. An adapter that gets them back by
// itself need not log that, because the worker or the relay has logged the cause.
func StoodStill() bool { return standstill.Of(context.Background()).Recovering() }
