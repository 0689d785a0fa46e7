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

// The program prints a long list in parts, which must add up to one object.
func TestJSONNamesAllOfManyMessages(t *testing.T) {
	t.Parallel()
	const n = 5001
	s := newShop(t)
	_, err := s.db.Exec(`
		WITH RECURSIVE numbers (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < ?)
		INSERT INTO yekbar_held_messages (consumer_name, message_id, state, reason, attempts, errors,
			topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
		SELECT 'inventory', 'm-' || i, 'dead', 'crash', 1, '[]', '', '', 'm-' || i, '', '', '', '[]' FROM numbers`, n)
	must.Succeed(t, err)
	_, err = s.db.Exec(`
		INSERT INTO yekbar_processed_messages (consumer_name, message_id, state)
		SELECT consumer_name, message_id, state FROM yekbar_held_messages WHERE reason = 'crash'`)
	must.Succeed(t, err)

	replay := []string{"dead", "replay", "inventory", "--all", "--held-as", "crash", "--reason", "r"}
	preview := s.object(0, append(replay, "--dry-run")...)
	result := s.object(0, replay...)
	for name, list := range map[string]any{"chosen": preview["chosen"], "done": result["done"]} {
		if ids, _ := list.([]any); len(ids) != n || ids[0] != "m-1" || ids[n-1] != "m-5001" {
			t.Errorf("%s has %d IDs, want %d, the oldest first", name, len(ids), n)
		}
	}
	if preview["done"] == nil || result["batch"] == nil {
		t.Errorf("the preview has done: %v, and the result has batch: %v", preview["done"], result["batch"])
	}
}
