package operate

import (
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestTheInnermostErrorComesFirst(t *testing.T) {
	for text, want := range map[string]string{
		"":      "",
		"plain": "plain",
		`yekbar/worker: attempt 3: reserve stock: no article "B7: blue" left`: `no article "B7: blue" left  (yekbar/worker: attempt 3: reserve stock)`,
		"reserve: no such article: B7":                                        "no such article: B7  (reserve)",
		"read tcp 127.0.0.1:5->127.0.0.1:6: EOF":                              "read tcp 127.0.0.1:5->127.0.0.1:6: EOF",
		"insert order: ERROR: duplicate key value (a: b)":                     "duplicate key value (a: b)  (insert order: ERROR)",
		"a: first line here\nand a second":                                    "first line here and a second  (a)",
	} {
		if got := innermostFirst(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestPatternsMatchWhatTheyAreMadeOf(t *testing.T) {
	for text, want := range map[string]string{
		`no article "B7" in stock`:                                   "no article … in stock",
		"order 4711 of 0198c5f2-7a1e-7000-8000-000000000001 is late": "order … of … is late",
		"duplicate key (SQLSTATE 23505)":                             "duplicate key (SQLSTATE 23505)",
		"Error 1062 (23000): Duplicate entry '7' for key 'PRIMARY'":  "Error 1062 (23000): Duplicate entry … for key …",
	} {
		got := pattern(text)
		if got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
		if !matches("outer: "+text, got) {
			t.Errorf("%q does not match %q", text, got)
		}
	}
	for _, p := range []string{"in stock … no article", "no articles", "b8"} {
		if matches(`no article "B7" in stock`, p) {
			t.Errorf("%q matches", p)
		}
	}
	if !matches(`no article "B7" in stock`, "NO ... stock") || !matches("", "") {
		t.Error("three dots, capital letters or nothing don't match")
	}
}

func TestDeadMessagesAreCountedByTheirError(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	for _, id := range []string{"1", "2", "3"} {
		b.addDead(id, yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) { h.Errors = []string{"first", `reserve: no such article "` + id + `"`} })
	}
	b.addDead("4", yekbar.ReasonPermanent)
	b.want(b.Causes(ctx, "c"), "3 messages of c held as attempts", "    no such article …\n    newest: no such article \"3\"\n", "dead show c 3", "yekbar dead list c --held-as attempts --cause "+causeID("no such article 7"))
	b.want(b.List(ctx, yekbar.StateDead, ListFilter{Consumer: "c", Error: "no such article …", Limit: 2}), "--error 'no such article …' --limit 2 --after")
	b.want(b.List(ctx, yekbar.StateDead, ListFilter{Consumer: "c", Error: "no such article …", Limit: 9}), "yekbar dead replay c --error 'no such article …' --all --reason TEXT")
	b.want(b.Replay(ctx, Choice{Consumer: "c", All: true, Error: "no such article …"}, ReplayOptions{}, ada), "replay: 3 messages")
	b.wantState("4", yekbar.StateDead)
}

// The prefix that all errors share is not printed, and equal errors share a line.
func TestErrorsAreShortened(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	b.addDead("1", yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) {
		wrapped := `yekbar: consumer "c": message "1": take stock: no article "B7" left`
		h.Attempts, h.Errors = 5, []string{"timeout", wrapped, wrapped, wrapped}
	})
	b.want(b.Show(ctx, yekbar.StateDead, "c", "1", ""), "error 2       timeout\n", "error 3-5     take stock: no article \"B7\" left\n")
	b.want(b.List(ctx, yekbar.StateDead, ListFilter{Limit: 1}), "    no article \"B7\" left  (take stock)\n")
}
