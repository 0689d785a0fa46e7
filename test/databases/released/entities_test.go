package released

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/worker"
)

// Only a consumer with Config.Entity needs the table of entities, and rights to it.
func TestOnlyTheGuardNeedsItsTable(t *testing.T) {
	t.Parallel()
	drivers.These(t, onServers, func(t *testing.T, d drivers.Driver) {
		s := newSite(t, d, 4)
		user := s.asClerk(4)
		c, err := yekbar.NewConsumer("addresses", user.store, func(context.Context, *sql.Tx, *yekbar.Message) error { return nil },
			yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")})
		must.Succeed(s, err)
		for _, want := range []error{yekbar.ErrNotMigrated, yekbar.ErrEnvironment} {
			if _, err := c.Process(t.Context(), &yekbar.Message{ID: "m", Payload: []byte(`{"id": 1, "v": 1}`)}); !errors.Is(err, want) {
				t.Errorf("Process returned error %v, want %v", err, want)
			}
			w, err := worker.New(membroker.New(membroker.Config{}).Source("t"), c, worker.Config{})
			must.Succeed(s, err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			if err := w.Run(ctx); !errors.Is(err, want) {
				t.Errorf("the worker ended with error %v, want %v", err, want)
			}
			cancel()
			must.Succeed(s, s.store.Migrate(t.Context()))
		}
		must.Succeed(s, whole.Backend(user.store).Register(t.Context(), storage.Registration{Consumer: "new", FormerNames: []string{"old"}}))
	})
}
