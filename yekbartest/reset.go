package yekbartest

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// resetTimeout bounds the wait for open transactions.
const resetTimeout = 30 * time.Second

// Reset empties Yekbar's tables, and keeps them usable. Call it between tests that share a
// database. Afterwards every message counts as new, and no dead letter, effect, outgoing message,
// pause or remembered setting is left. Your own tables stay as they are.
//
// store is a store of memstore, sqlstore or pgxstore, or a wrapper with the method Unwrap. Its
// user needs the rights to change the rows of all of Yekbar's tables. Reset creates missing
// tables, and repairs those that a test helper has truncated.
//
// Workers and relays may keep running. The audit log gets one entry, by which they tell the reset
// from a restore. Reset doesn't empty a broker, and doesn't stop a call or a publication that is
// under way. In an SQL database it waits up to 30 s for open transactions.
//
// The tables get a new installation ID. So a handler that gets the same message again gives its
// outgoing messages and effects new IDs, which no broker or provider takes for duplicates. Other
// stores over the same database may keep the former ID.
//
// Reset may be called in t.Cleanup. If it fails, it ends the test.
func Reset(t testing.TB, store any) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), resetTimeout)
	defer cancel()

	if err := reset(ctx, store, yekbar.Actor{Name: "yekbartest", Reason: t.Name()}); err != nil {
		t.Fatalf("yekbartest: Reset: %v", err)
	}
}

func reset(ctx context.Context, store any, by yekbar.Actor) error {
	backend, err := storage.Of(store)
	if err != nil {
		return err
	}

	effects := runningEffects(ctx, backend)
	if err := emptyStore(ctx, backend, by); err != nil {
		return err
	}

	for _, effect := range effects {
		if err := backend.Register(ctx, effect); err != nil {
			return err
		}
	}
	return nil
}

func emptyStore(ctx context.Context, backend storage.Backend, by yekbar.Actor) error {
	// Only memstore can empty itself. No store with a database has such a method.
	if memory, ok := yekbar.Find[interface{ Reset(by yekbar.Actor) }](backend); ok {
		memory.Reset(by)
		return nil
	}

	defer storage.SQLOf(backend).ForgetInstallation()
	return resetSQL(ctx, backend, by)
}
