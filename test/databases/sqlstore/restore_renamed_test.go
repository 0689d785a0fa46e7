package sqlstore_test

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// The next move of late rows would drop a message that was restored under the former name.
func TestARestoreUnderAFormerNameIsRefused(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, s storage.Backend) {
		ctx, ada := t.Context(), yekbar.Actor{Name: "ada", Reason: "test"}
		must.Get(s.Hold(ctx, &yekbar.HeldMessage{Consumer: "orders", MessageID: "1", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent}, storage.AnyVersion))
		must.Succeed(t, s.Discard(ctx, "orders", "1", storage.AnyVersion, ada), s.Register(ctx, storage.Registration{Consumer: "sales", FormerNames: []string{"orders"}}))

		if err := s.Restore(ctx, "orders", "1", ada); !errors.Is(err, yekbar.ErrNotDiscarded) {
			t.Errorf("got %v, want a refusal", err)
		}
		must.Succeed(t, s.Restore(ctx, "sales", "1", ada))
	}

	check(t, memtest.New())
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s, _ := d.Store(t, sqlstore.Config{})
		check(t, whole.Backend(s))
	})
}
