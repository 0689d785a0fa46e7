package messageids

import "github.com/yekbar-go/yekbar/internal/run/warning"

// A Warner adds a warning to those of the handler's consumer.
type Warner interface {
	Warn(w warning.Warning, attrs ...any)
}
