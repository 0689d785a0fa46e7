package advice

import (
	"context"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestAdviceOfDeletedClaims(t *testing.T) {
	withoutClaims := release{store: func(s *memtest.Store) yekbar.Store[tx] { return claimlessStore{s} }}

	follow(t, []row{{
		name: "the claims were emptied between two runs",
		says: "all its claims are gone",
		in:   logs,
		cause: func(s *site) {
			deploying(release{})(s)
			s.pass(soon)
			s.deploy(withoutClaims)
		},
		ways: ways{
			"load them again": steps(deploying(release{}), (*site).sendCopies),
			"use Reset": func(s *site) {
				s.stopAll()
				yekbartest.Reset(s, s.store)
				s.deploy(release{})
			},
		},
	}})
}

func TestClaimsThatAreGoneForAKnownReasonGetNoWarning(t *testing.T) {
	for name, remove := range map[string]func(*site){
		"pruned": waiting(3 * time.Hour),
		"forgotten": func(s *site) {
			for _, m := range s.stream {
				must.Succeed(s, s.store.Forget(s.Context(), "stock", m.ID, ada))
			}
		},
		"reset under the running shop": func(s *site) {
			s.order(1)
			s.pass(time.Second)
			yekbartest.Reset(s, s.store)
			s.deploy(s.current)
		},
	} {
		onSite(t, name, func(s *site) {
			deploying(release{config: yekbar.Config{Retention: 2 * time.Hour}})(s)
			s.pass(soon)
			remove(s)
			if must.Get(s.store.HasClaims(s.Context(), "stock", time.Time{})) {
				s.Fatal("claims are left")
			}

			s.deploy(s.current)
			s.wantNone("the log", s.takeLogs())
		})
	}
}

// A claimlessStore says that no consumer has claims.
type claimlessStore struct{ *memtest.Store }

func (claimlessStore) HasClaims(context.Context, string, time.Time) (bool, error) { return false, nil }
