package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestADryRunSaysWhatTheRealRunDoes(t *testing.T) {
	s, ctx, ada := newShop(t), t.Context(), yekbar.Actor{Name: "ada", Reason: "a test"}
	for _, id := range []string{"discarded", "forgotten", "applied-since", "restored"} {
		s.hold(id, yekbar.StateDead, yekbar.ReasonAttempts, "{}", "")
		must.Succeed(t, s.store.Discard(ctx, "inventory", id, ada))
	}
	must.Succeed(t, s.store.Forget(ctx, "inventory", "forgotten", ada))
	must.Succeed(t, s.store.Forget(ctx, "inventory", "applied-since", ada))
	s.apply("applied-since")
	must.Succeed(t, whole.Backend(s.store).Restore(ctx, "inventory", "restored", ada))
	must.Succeed(t, whole.Backend(s.store).Register(ctx, storage.Registration{Consumer: "stock", FormerNames: []string{"inventory"}}))
	s.add(mail("sent", "orders", ""), mail("waits", "orders", ""))
	s.exec("UPDATE yekbar_outbox_messages SET state = 'sent', sent_at = added_at WHERE position = 1")

	for _, c := range []struct {
		command string
		changes int
	}{
		{"dead restore stock nosuch", 0},
		{"dead restore stock discarded discarded forgotten applied-since restored done waits", 2},
		{"dead discard stock bell bell nosuch", 1},
		{"outbox discard 1 2 2 3", 1},
		{"outbox restore waits waits sent", 1},
		{"outbox restore waits", 0},
	} {
		args := strings.Fields(c.command + " --reason x")
		status := map[bool]int{true: 5, false: 3}[c.changes == 0]
		trial, run := s.object(status, append(args, "--dry-run")...), s.object(status, args...)
		chosen, _ := trial["chosen"].([]any)
		if len(chosen) != c.changes || fmt.Sprint(chosen) != fmt.Sprint(run["done"]) || len(trial["not_done"].([]any)) != len(run["not_done"].([]any)) {
			t.Errorf("%s: the dry run says %v, the real run %v", c.command, trial, run)
		}
	}
}

func TestADryRunOfPruneSaysWhatOneRunDeletes(t *testing.T) {
	s := newShop(t)
	s.exec("UPDATE yekbar_processed_messages SET processed_at = '2025-01-01T00:00:00.000Z'")
	args := strings.Fields("prune inventory --retention 30d --reason x")
	s.want(0, "would delete 0 of them", append(args, "--dry-run")...)
	s.want(0, "0 claims deleted", args...)
}
