package terminal

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/lookup"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/text/plain"
)

func TestTheInnermostErrorComesFirst(t *testing.T) {
	for text, want := range map[string]string{
		"plain": "plain",
		`yekbar/worker: attempt 3: reserve stock: no article "B7: blue" left`: `no article "B7: blue" left  (yekbar/worker: attempt 3: reserve stock)`,
		"reserve: no such article: B7":                                        "no such article: B7  (reserve)",
		"read tcp 127.0.0.1:5->127.0.0.1:6: EOF":                              "read tcp 127.0.0.1:5->127.0.0.1:6: EOF",
		"insert order: ERROR: duplicate key value (a: b)":                     "duplicate key value (a: b)  (insert order: ERROR)",
		"a: first line here\nand a second":                                    "first line here and a second  (a)",
	} {
		var got strings.Builder
		(&Printer{Out: &got}).lastError(text)
		if got.String() != "    "+want+"\n" {
			t.Errorf("%q: %q, want %q", text, &got, want)
		}
	}
}

func TestDeadMessagesAreCountedByTheirError(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	for _, id := range []string{"1", "2", "3"} {
		b.addDead(id, yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) { h.Errors = []string{"first", `reserve: no such article "` + id + `"`} })
	}
	b.addDead("4", yekbar.ReasonPermanent)
	b.want(b.Print(b.Causes(ctx, "c")), "3 messages of c held as attempts", "    reserve: no such article …\n    newest: reserve: no such article \"3\"\n", "dead show c 3", "yekbar dead list c --held-as attempts --cause "+errortext.ID("reserve: no such article …"))
	cause := errortext.ID("reserve: no such article …")
	b.want(b.Print(b.List(ctx, yekbar.StateDead, operate.ListFilter{Consumer: "c", Cause: cause, Limit: 9})), `article "1"`, `article "3"`)
	b.want(b.Print(b.List(ctx, yekbar.StateDead, operate.ListFilter{Consumer: "c", Error: "no such article …", Limit: 2})), "--error 'no such article …' --limit 2 --after")
	b.want(b.Print(b.List(ctx, yekbar.StateDead, operate.ListFilter{Consumer: "c", Error: "no such article …", Limit: 9})), "yekbar dead replay c --error 'no such article …' --all --reason TEXT")
	b.want(b.run(b.PlanReplay(ctx, operate.Choice{Consumer: "c", All: true, Error: "no such article …"}, operate.ReplayOptions{})), "replay: 3 messages")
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
	b.want(b.show(yekbar.StateDead, "c", "1"), "error 2       timeout\n", "error 3-5     take stock: no article \"B7\" left\n")
	b.want(b.Print(b.List(ctx, yekbar.StateDead, operate.ListFilter{Limit: 1})), "    no article \"B7\" left  (take stock)\n")
}

func TestErrorsSayWhenAndInWhichRelease(t *testing.T) {
	b := newBench(t)
	ctx, noon := t.Context(), time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	const text = `add order: ERROR: invalid input syntax for type integer: "x" (SQLSTATE 22P02)`
	b.addDead("1", yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) {
		h.Attempts, h.Errors = 4, []string{text}
		for i, release := range []string{"v1", "v1", "v2"} {
			h.Errors = append(h.Errors, plain.Stamp{At: noon.Add(time.Duration(i) * time.Hour), Release: release}.On(text))
		}
	})
	b.addDead("of-an-earlier-release", yekbar.ReasonAttempts, func(h *yekbar.HeldMessage) { h.Errors = []string{text} })

	d, err := b.Show(ctx, yekbar.StateDead, "c", "1", operate.Related{})
	b.want(errors.Join(err, b.Message(d, "")), "22P02)\nerror 2-3", "12:00:00 UTC to 2026-05-04 13:00:00 UTC, in release v1\nerror 4", "14:00:00 UTC, in release v2\n")
	if d.Errors[3] != text || !d.ErrorStamps[0].At.IsZero() || !d.ErrorStamps[1].At.Equal(noon) || d.ErrorStamps[3].Release != "v2" {
		t.Errorf("JSON gets the errors %q with the stamps %v", d.Errors, d.ErrorStamps)
	}
	b.want(b.Print(b.Causes(ctx, "c")), "2 messages", "add order: ERROR: invalid input syntax for type integer: … (SQLSTATE 22P02)\n")
	b.want(b.Print(b.List(ctx, yekbar.StateDead, operate.ListFilter{Limit: 9})), strings.TrimPrefix(text, "add order: ")+"  (add order)")
	story, err := b.Operator.Story(ctx, "1", lookup.StoryOptions{})
	b.want(errors.Join(err, b.Printer.Story(story, lookup.StoryOptions{})), "died after 4 attempts in release v2: "+text+"\n")
}
