package sqlstore_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// The context has no deadline, so the server has no limit that would end the transaction.
func TestAHandlerThatHangsLosesItsLocks(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		store, _ := d.Store(t, sqlstore.Config{})
		claims := []yekbar.Claim{{Consumer: "c", MessageID: "1", Wait: time.Minute}}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := store.Attempt(ctx, claims, func(_ context.Context, tx *sql.Tx, _ []int) error {
			cancel()
			other, stop := context.WithTimeout(t.Context(), time.Minute)
			defer stop()
			got, err := store.Attempt(other, claims, func(context.Context, *sql.Tx, []int) error { return nil })
			if err != nil || !got[0].Fresh {
				t.Errorf("the next attempt got %+v: %v", got, err)
			}
			if _, err := tx.ExecContext(other, "SELECT 1"); !errors.Is(err, sql.ErrTxDone) {
				t.Errorf("a statement after the rollback returned %v", err)
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) || errors.Is(err, yekbar.ErrUnavailable) {
			t.Errorf("the late attempt returned %v", err)
		}
	})
}
