package terminal

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// A person who is told that an order was not applied may book it a second time
// by hand. So the claim must be found also without the source.
func TestClaimsAreFoundWithoutTheSource(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	long := strings.Repeat("x", 600)
	for _, m := range []yekbar.Message{{ID: "7"}, {ID: "7", Source: "/shop"}, {ID: "8", Source: "/shop"}, {ID: "a b"}, {ID: long, Source: "/shop"}} {
		identity, err := m.Identity()
		if err != nil {
			t.Fatal(err)
		}
		b.apply(identity)
	}
	b.want(b.Print(b.Claims(ctx, "c", "7")), "2 claims", "message       7\n", "message       /shop 7\n")
	for _, id := range []string{"8", "/shop 8", "a b", "a%20b", "/shop " + long} {
		b.want(b.Print(b.Claims(ctx, "c", id)), "applied: it took effect")
	}
	b.JSON = true
	if err := b.Print(b.Claims(ctx, "c", "7")); err != nil {
		t.Fatal(err)
	}
	var got struct {
		MessageID string `json:"message_id"`
		Others    []struct {
			MessageID string `json:"message_id"`
		}
	}
	if err := json.Unmarshal([]byte(b.said()), &got); err != nil || got.MessageID != "7" || len(got.Others) != 1 || got.Others[0].MessageID != "/shop 7" {
		t.Errorf("%+v, %v", got, err)
	}
	if err := b.Print(b.Claims(ctx, "c", "9")); !errors.Is(err, operate.ErrNotFound) || !strings.Contains(err.Error(), "no claim") {
		t.Errorf("%v", err)
	}
}

func TestForgetRefusesHeldMessages(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.addDead("1", yekbar.ReasonAttempts)
	b.refused(b.run(b.PlanForget(ctx, "c", "1")), "is dead (attempts)", "yekbar dead show c 1")
	b.wantState("1", yekbar.StateDead)
	b.want(b.run(b.PlanDiscard(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}})))
	b.want(b.run(b.PlanForget(ctx, "c", "1")), "claim deleted")
	b.want(b.run(b.PlanRestore(ctx, operate.Choice{Consumer: "c", IDs: []string{"1"}}, "")), "restored")
}
