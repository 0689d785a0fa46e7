package adapter

import (
	"cmp"
	"log/slog"

	"github.com/yekbar-go/yekbar/internal/text/plain"
)

// Logger returns a logger for texts from messages and servers. It writes to l, or to
// slog.Default() if l is nil. It cuts each string and each error at 8 KiB, and escapes
// the characters that steer a terminal.
func Logger(l *slog.Logger) *slog.Logger { return plain.Logger(cmp.Or(l, slog.Default())) }
