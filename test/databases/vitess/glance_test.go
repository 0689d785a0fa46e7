package vitess_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A glance that Vitess refuses would go unnoticed, because each worker then looks for itself.
func TestVitessAnswersGlances(t *testing.T) {
	c := cluster{servers.StartVitess(t, servers.Options{Steady: true},
		servers.Keyspace{Name: "shop", Shards: twoShards, VSchema: byTenant}, servers.Keyspace{Name: "a", Shards: []string{"0"}})}

	for _, target := range []string{"shop:-80", "a"} {
		ctx := t.Context()
		must.Succeed(t, c.direct(t, target).Migrate(ctx))
		store := sqlstore.New(c.open(t, target), sqlstore.MariaDB, sqlstore.Config{})
		whole.Backend(store).ExpectHeadStarts("idle")
		whole.Backend(store).ExpectHeadStarts("busy")
		park := func(id, key string, delay time.Duration) {
			must.Get(whole.Backend(store).Hold(ctx, &yekbar.HeldMessage{
				Consumer: "busy", MessageID: id, State: yekbar.StateParked, Delay: delay, Ordered: true, Message: yekbar.Message{OrderingKey: key},
			}, storage.AnyVersion))
		}

		park("head", "k", time.Hour)
		for i := range 100 {
			park(strconv.Itoa(i), "k", 0)
		}
		await.True(t, time.Minute, "a glance finds nothing on "+target, func() bool {
			due, keys := whole.Backend(store).Glance(ctx, "idle", true)
			return !due && !keys
		})
		if due, keys := whole.Backend(store).Glance(ctx, "busy", true); !due || !keys {
			t.Errorf("%s: Glance returned %v and %v, want true", target, due, keys)
		}

		// The pages behind the first have windows for head starts.
		park("free", "other", 0)
		await.True(t, time.Minute, "the free message is taken", func() bool { return len(must.Get(whole.Backend(store).TakeDue(ctx, "busy", 1, time.Hour))) == 1 })
	}
}
