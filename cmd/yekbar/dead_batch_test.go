package main

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func TestAReplayIsFollowedAndStopped(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.want(0, "stop: yekbar dead stop trial", "dead", "replay", "inventory", "--all", "--limit", "1", "--pace", "1", "--batch", "trial", "--reason", "r")
	if s.state("/shop 536365") != yekbar.StateParked || s.state("bell") != yekbar.StateDead {
		t.Error("--limit 1 did not replay only the oldest message")
	}
	s.want(0, "0 of 1 message applied, 1 waiting", "dead", "progress")
	s.want(0, "stop would change 1 message", "dead", "stop", "trial", "--reason", "r", "--dry-run")
	if o := s.object(0, "dead", "stop", "trial", "--reason", "r"); o["batch"] != "trial" || s.state("/shop 536365") != yekbar.StateDead {
		t.Errorf("the stop printed %v", o)
	}
	s.want(3, "1 stopped", "dead", "progress", "trial", "--wait")
	s.want(3, "1 stopped", "dead", "progress", "--wait")
	s.want(0, "no article", "audit", "--batch", "trial", "--id", "/shop 536365")
	s.want(5, "no replay has the batch", "dead", "progress", "other")
}

func TestAReplayOfNamedMessagesIsWaitedFor(t *testing.T) {
	t.Parallel()
	for outcome, c := range map[string]struct {
		status int
		work   func(*shop)
	}{
		"1 of 1 message applied": {0, func(s *shop) {
			claim := yekbar.Claim{Consumer: "inventory", MessageID: "bell", FromParked: true}
			_, err := s.store.Attempt(s.t.Context(), []yekbar.Claim{claim}, func(context.Context, *sql.Tx, []int) error { return nil })
			must.Succeed(s.t, err)
		}},
		"1 died again": {3, func(s *shop) { s.hold("bell", yekbar.StateDead, yekbar.ReasonAttempts, "{}", "") }},
		"1 retrying":   {3, func(s *shop) { s.hold("bell", yekbar.StateParked, yekbar.ReasonDelayed, "{}", "") }},
		"1 other": {3, func(s *shop) {
			must.Succeed(s.t, s.store.Discard(s.t.Context(), "inventory", "bell", yekbar.Actor{Name: "ada", Reason: "r"}))
		}},
	} {
		t.Run(outcome, func(t *testing.T) {
			t.Parallel()
			s, ended := newShop(t), make(chan struct{})
			go func() {
				defer close(ended)
				s.want(c.status, outcome, "dead", "replay", "inventory", "bell", "--wait", "--reason", "r")
			}()

			for s.state("bell") != yekbar.StateParked {
				select {
				case <-ended:
					t.Fatal("the command has not waited")
				case <-time.After(10 * time.Millisecond):
				}
			}
			c.work(s)
			<-ended
		})
	}
}
