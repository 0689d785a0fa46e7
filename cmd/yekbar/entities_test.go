package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
)

func TestASilencedEntityIsFoundAndReset(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	c, err := yekbar.NewConsumer("inventory", s.store, func(context.Context, *sql.Tx, *yekbar.Message) error { return nil },
		yekbar.Config{Entity: yekbar.EntityFromJSON("id", "v")})
	if err != nil {
		t.Fatal(err)
	}
	send := func(entity string, version int, want yekbar.Outcome) {
		t.Helper()
		m := &yekbar.Message{ID: fmt.Sprint("m", version), Payload: fmt.Appendf(nil, `{"id": %q, "v": %d}`, entity, version)}
		if r, err := c.Process(t.Context(), m); r.Outcome != want {
			t.Fatalf("version %d is %v with error %v, want %v", version, r.Outcome, err, want)
		}
	}
	s.want(0, "has no versions", "versions", "list", "inventory")
	send("a", 1, yekbar.Applied)
	send("b", 999999, yekbar.Applied)
	send("b", 9, yekbar.Outdated)
	s.want(0, "b  version 999999", "versions", "list", "inventory", "--limit", "1")
	s.want(5, "no version of entity c", "versions", "reset", "inventory", "c", "--reason", "r")
	s.want(2, "neither a whole number", "versions", "reset", "inventory", "b", "--to", "", "--reason", "r")
	s.want(0, "had version 999999, and now has 8", "versions", "reset", "inventory", "b", "--to", "8", "--reason", "r")
	send("b", 10, yekbar.Applied)
	long := strings.Repeat("c", 262)
	send(long, 20, yekbar.Applied)
	s.want(0, "had version 20, and now has 11", "versions", "reset", "inventory", long, "--to", "11", "--reason", "r")
	send(long, 12, yekbar.Applied)
	s.want(0, "detail", "audit", "--id", "m999999")
	s.want(0, "m999999", "erase", "m999999", "--reason", "r")
	if r := s.want(0, "reset", "audit", "--id", "m999999"); strings.Contains(fmt.Sprint(r), "detail") {
		t.Errorf("the audit log still has the entity's name: %v", r)
	}

	s.hold("late", yekbar.StateDead, yekbar.ReasonAttempts, `{"id": "b", "v": 7}`, "")
	s.want(0, "batch: all", "dead", "replay", "inventory", "--all", "--batch", "all", "--reason", "r")
	due, err := whole.Backend(s.store).TakeDue(t.Context(), "inventory", 10, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range due {
		if _, err := c.ProcessHeld(t.Context(), h); err != nil && h.MessageID == "late" {
			t.Fatal(err)
		}
	}
	s.want(0, "1 skipped as outdated", "dead", "progress", "all")
	s.want(0, "late  outdated", "find", "late")
	s.want(0, "or was skipped as outdated", "claims", "show", "inventory", "m9")
}
