package late

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/sql/sqlerror"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// pingTimeout leaves time for a database that wakes up at its first connection.
const pingTimeout = 15 * time.Second

// Ping returns nil if the store's database answers. It needs neither Yekbar's tables nor a
// right to them. If store is nil, nobody can be asked, and it passes.
func Ping(ctx context.Context, store storage.Migrator) error {
	if store == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	_, _, err := store.SchemaVersion(ctx)
	switch sqlerror.StateOrNumber(err) {
	case "42501", "1142", "1143": // permission denied
		return nil
	}
	return err
}

// AwaitDatabase repeats Ping while the database is down.
func AwaitDatabase(ctx context.Context, log *slog.Logger, store storage.Migrator) error {
	var causes warning.Causes
	for failures := 1; ; failures++ {
		err := Ping(ctx, store)
		if err == nil && causes.Any() {
			log.Info("the database is available, and the process goes on")
		}
		if !databaseIsDown(err) {
			return err
		}
		if ctx.Err() == nil && causes.IsNew(err) {
			log.Error("the database is unavailable; the process waits for it", "error", err)
		}
		if !wait.For(ctx, Backoff.Pause(failures)) {
			return fmt.Errorf("%w; the last try: %w", ctx.Err(), err)
		}
	}
}

func databaseIsDown(err error) bool {
	return (errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, yekbar.ErrTransient) || errors.Is(err, context.DeadlineExceeded)) && !wrongTLS(err)
}
