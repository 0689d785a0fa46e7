package adapter

import (
	"log/slog"

	"github.com/yekbar-go/yekbar/internal/run/hang"
)

// Watch calls fn, which calls a function of the user. If that takes longer than 15 s, Watch logs
// the place at which it hangs. name is that of the function, such as "SourceConfig.OnLoss". A nil
// log stands for slog.Default().
func Watch(log *slog.Logger, name string, fn func()) {
	new(hang.Watch).Run(hang.Call{Name: name, Log: log}, fn)
}
