package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

func TestFind(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	linked := sqlstore.New(s.db, sqlstore.SQLite, sqlstore.Config{Links: true})
	box, err := outbox.New(linked, outbox.Config{Source: "/shop"})
	if err != nil {
		t.Fatal(err)
	}
	checkout, err := yekbar.NewConsumer("checkout", linked, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		return errors.Join(box.Add(ctx, tx, mail("536365", "orders", "")), box.Add(ctx, tx, mail("m-1", "post\x1b[2J", "")))
	}, yekbar.Config{})
	if err == nil {
		_, err = checkout.Process(t.Context(), &yekbar.Message{ID: "cart-1", Subject: "ann"})
	}
	if err != nil {
		t.Fatal(err)
	}

	const want = `
  consumer checkout  cart-1  applied
* ├─ message orders  '/shop 536365'  waiting
* │  └─ consumer inventory  '/shop 536365'  dead (permanent)
  │        failed: first
  │        died after 2 attempts: no article \x1b[31m85123A
  │        show it: yekbar dead show inventory '/shop 536365'
  └─ message post\x1b[2J  '/shop m-1'  waiting
`
	timesAndFlags := regexp.MustCompile(`(?m)^.{24}| --database .*`)
	if got := "\n" + timesAndFlags.ReplaceAllString(s.want(0, "", "find", "536365").stdout, ""); got != want {
		t.Errorf("yekbar find prints%swant%s", got, want)
	}
	if steps := s.object(0, "find", "/shop m-1")["steps"].([]any); len(steps) != 4 || steps[3].(map[string]any)["asked"] != true {
		t.Errorf("the steps are %v", steps)
	}
	s.want(exitMissing, "no consumer has a claim", "find", "nothing")

	s.want(0, "* consumer checkout  cart-1  applied", "find", "ann")
	if steps := s.object(0, "find", "ann")["steps"].([]any); len(steps) != 4 || steps[0].(map[string]any)["keyed"] != true {
		t.Errorf("the steps of the subject are %v", steps)
	}
	s.want(0, "knows this key: would be erased", "erase", "--key", "ann", "--dry-run", "--reason", "a ticket")
	s.want(0, "knows this key: erased", "erase", "--key", "ann", "--reason", "a ticket")
	s.want(0, "a ticket", "audit")
	s.want(exitMissing, "Nor is it a known ordering key", "find", "ann")

	claims := []yekbar.Claim{{Consumer: "bare", MessageID: "m-1800x hidden"}}
	for i := range 2000 {
		claims = append(claims, yekbar.Claim{Consumer: "bare", MessageID: fmt.Sprintf("m-%04d", i)})
	}
	if _, err := s.store.Attempt(t.Context(), claims, func(context.Context, *sql.Tx, []int) error { return nil }); err != nil {
		t.Fatal(err)
	}
	s.want(exitMissing, `a claim may exist in "bare". To search all claims there: yekbar find hidden --search-all`, "find", "hidden")
	s.want(0, "'m-1800x hidden'  applied", "find", "hidden", "--search-all")
	s.want(0, "m-1800x hidden", "claims", "show", "bare", "hidden")
}
