package keys_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

func TestConsumersThatAskTogetherGetTheirOwnAnswers(t *testing.T) {
	type answer struct{ due, keys, paused bool }
	wanted := map[string]answer{"idle": {}, "due": {due: true}, "key": {keys: true}, `"paused", {é}`: {paused: true}}

	for _, store := range []string{"pgxstore", "pq", "mysql", "MySQL", "modernc"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			s, ctx := newSite(t, store, 1), t.Context()
			for name, want := range wanted {
				must.Get(s.backend.TakeDue(ctx, name, 1, time.Hour))
				must.Succeed(t, s.backend.SetPaused(ctx, name, want.paused, yekbar.Actor{Name: "ann", Reason: name}))
			}
			s.park("due", "m", "", 0)
			s.park("key", "m", "k", time.Hour)

			// A server that hesitates may say "due" without a message, but never the reverse.
			await.True(t, time.Minute, "all answers are exact", func() bool {
				var inexact atomic.Bool
				var asking sync.WaitGroup
				for name, want := range wanted {
					asking.Go(func() {
						due, keys := s.backend.Glance(ctx, name, true)
						by, paused, err := s.backend.Paused(ctx, name)
						if got := (answer{due && want.due, keys, paused}); got != want || err != nil || paused && by.Reason != name {
							t.Errorf("%s: got %+v, %v and %v, want %+v", name, got, by, err, want)
						}
						inexact.CompareAndSwap(false, due != want.due)
					})
				}
				asking.Wait()
				return !inexact.Load() || t.Failed()
			})

			if s.dialect == schema.PostgreSQL {
				s.glanceInTrouble()
			}
		})
	}
}

// glanceInTrouble wants an idle worker to look for itself, and to learn of pauses all the same.
func (s *site) glanceInTrouble() {
	s.exec("SET default_transaction_read_only = on")
	if due, _ := s.backend.Glance(s.Context(), "idle", false); !due {
		s.Error("a glance has hidden that the server takes no writes")
	}

	locker := must.Get(s.another().BeginTx(s.Context(), nil))
	defer func() { _ = locker.Rollback() }()
	must.Get(locker.ExecContext(s.Context(), "LOCK TABLE "+schema.Names{}.Table(s.dialect, schema.HeldMessages)))
	s.exec("SET default_transaction_read_only = off; SET lock_timeout = 50")

	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	var asking sync.WaitGroup
	defer asking.Wait()
	asking.Go(func() {
		if due, _ := s.backend.Glance(ctx, "idle", false); !due {
			s.Error("a glance has hidden its error")
		}
	})
	if _, _, err := s.backend.Paused(ctx, "idle"); err != nil {
		s.Errorf("Paused failed while the held messages were locked: %v", err)
	}
}
