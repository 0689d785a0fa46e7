package main

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestStatusCountsTheMessagesBehindDeadLetters(t *testing.T) {
	s := newShop(t)
	hold := func(id, key, reason string) {
		must.Get(whole.Backend(s.store).Hold(t.Context(), &yekbar.HeldMessage{
			Consumer: "inventory", MessageID: id, Message: yekbar.Message{ID: id, OrderingKey: key},
			State: storage.StateOf(reason), Reason: reason, Ordered: true,
		}, storage.AnyVersion))
	}

	// The shop's dead letter of sku-1 holds nothing, and a message in front of one doesn't wait for it.
	hold("passes", "sku-1", yekbar.ReasonDelayed)
	hold("in front", "sku-2", yekbar.ReasonDelayed)
	hold("dead", "sku-2", yekbar.ReasonPermanent)
	if r := s.want(0, "inventory", "status"); strings.Contains(r.stdout, "behind a dead letter") {
		t.Errorf("no message waits behind a dead letter, but the status is:\n%s", r.stdout)
	}

	hold("second", "sku-2", yekbar.ReasonBehindKey)
	hold("third", "sku-2", yekbar.ReasonBehindKey)
	s.want(0, "inventory: 2 messages wait behind a dead letter", "status")
	s.want(0, "2 messages wait behind a dead letter", "status", "inventory")
	s.want(0, `"behind_dead":2`, "status", "--json")

	s.add(mail("placed", "orders", "ada"), mail("cancelled", "orders", "ada"), mail("other", "orders", "bob"))
	s.give("placed")
	s.want(0, "outbox: 1 message waits behind a dead letter", "status")
	s.want(0, `"behind_dead":1`, "outbox", "stats", "--json")
}
