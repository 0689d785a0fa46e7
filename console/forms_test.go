package console

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
)

func TestADiscardTakesNothingFromTheReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.manyDead(40)
		l.get("failures").submit("replay", "reason", "the articles are imported")
		later(6 * time.Second)

		// The trial is not over, so the form offers another one, with the same reason.
		f := webform.Forms(l.get("failures").html)[0]
		f.Fields.Set("action", "discard")
		question := l.send(f).says("Discard 30 messages of inventory?", "take stock: no article")
		if fields := webform.Forms(question.html)[0].Fields; fields.Get("reason") != "" || fields.Get("count") != "all" {
			t.Errorf("the question has %v filled in, want no reason and all messages", fields)
		}

		question.submit("discard", "count", "10").says("Discarded: 10 messages")
	})
}

func TestADiscardKeepsTheNumberThatThePersonChose(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(120)
	l.get("failures").submit("discard", "count", "100").submit("discard").says("Discarded: 100 messages")

	ticked := fmt.Sprint(l.held(yekbar.StateDead)[3].Position)
	l.get("failures").submit("discard", "count", "selected", "selected", ticked).submit("discard").says("Discarded: 1 message")
}

var (
	alert = regexp.MustCompile(`(?s)<form[^>]*method="post".*<p id="refused"[^>]* autofocus[^>]*>(.*?)</p>.*</form>`)
	flag  = regexp.MustCompile(`--[a-z]`)
)

func TestARefusedFormComesBackAsItWasSent(t *testing.T) {
	const typo = "{\r\n  \"units\": 2,\r\n}"
	message := func(id string) func(*lab) page {
		return func(l *lab) page { return l.get("message?id=" + id) }
	}
	values := func(id string) func(*lab) page {
		return func(l *lab) page { return l.get("message?id=" + id).showValues() }
	}
	at := func(address string) func(*lab) page {
		return func(l *lab) page { return l.get(address) }
	}

	for _, c := range []struct {
		name   string
		page   func(*lab) page
		action string
		typed  []string
		why    string
	}{
		{"a typo", values("order-1"), "correct", []string{"payload", typo}, "line 2, column 13: a comma before"},
		{"no payload", values("order-1"), "correct", []string{"payload", "", "as-is", "on"}, "The new payload is empty"},
		{"a correction without a reason", values("order-1"), "correct", []string{"payload", typo, "reason", " "}, "needs a reason"},
		{"a correction without the tick", values("half"), "correct", []string{"payload", "{}"}, "To replay it, tick"},
		{"a replay without the tick", message("half"), "replay", nil, "To replay it, tick"},
		{"an answer", message("call"), "done", []string{"answer", "ch_1", "reason", " "}, "needs a reason"},
		{"a pause", at("consumer?name=inventory"), "pause", []string{"reason", strings.Repeat("x", mostReason+1)}, "needs a reason"},
		{"a cause", at("failures?error=WX-1"), "replay", []string{"count", "selected", "pace", "5"}, "tick them"},
		{"the outbox", at("outbox"), "retry", []string{"count", "selected"}, "tick them"},
		{"an outgoing message", message("letter&position=1"), "discard", []string{"reason", " "}, "needs a reason"},
		{"a discard", func(l *lab) page { return l.get("failures").submit("discard") }, "discard", []string{"count", "10", "reason", " "}, "needs a reason"},
		{"a stop", func(l *lab) page { return l.get("failures").submit("replay") }, "stop", []string{"reason", " "}, "needs a reason"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t, Config{})
			l.manyDead(40)
			l.dead("half", yekbar.ReasonBoundary, "it committed")
			l.unknown("call")
			l.undeliverable(yekbar.Message{ID: "letter", Topic: "mail"}, "too large")

			sent := c.page(l).form(c.action, c.typed...)
			back := l.send(sent).want(http.StatusBadRequest, c.why)

			said := alert.FindStringSubmatch(back.html)
			if said == nil || !strings.Contains(webform.Text(said[1]), c.why) || flag.MatchString(said[1]) {
				t.Fatalf("the form has no error that gets the focus and names no flag: %s", webform.Text(back.html))
			}

			for _, f := range webform.Forms(back.html) {
				if f.Target != sent.Target {
					continue
				}
				for name := range sent.Fields {
					isButton := name == "action" && !strings.Contains(back.html, `type="radio" name="action"`)
					if got, want := f.Fields.Get(name), sent.Fields.Get(name); got != want && !isButton && name != "batch" {
						t.Errorf("%s is %q, want %q", name, got, want)
					}
				}
				return
			}
			t.Errorf("the page has no form for %s", sent.Target)
		})
	}
}

func TestARefusedFormKeepsItsTicks(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(3)
	ticked := fmt.Sprint(l.held(yekbar.StateDead)[1].Position)
	back := l.get("failures").submit("replay", "count", "selected", "selected", ticked, "reason", " ")
	if got := regexp.MustCompile(`name="selected" value="(\d+)"[^>]* checked`).FindAllStringSubmatch(back.html, -1); len(got) != 1 || got[0][1] != ticked {
		t.Errorf("%q are ticked, want %s", got, ticked)
	}
}

func TestNoRefusalNamesAFlag(t *testing.T) {
	l := newLab(t, Config{})
	refused := []page{l.get("audit?consumer=inventory"), l.get("audit?batch=%ff"), l.get("effects?after=5")}

	// The pages don't offer these two actions, but a form can name them.
	l.fill("", "data")
	for id, action := range map[string]string{"raw": "replay", "answered": "again"} {
		f := webform.Forms(l.get("message?id=" + id).html)[1]
		f.Fields.Set("action", action)
		f.Fields.Set("reason", "a test")
		refused = append(refused, l.send(f))
	}

	commands := regexp.MustCompile(`<code class="command">.*?</code>`)
	for _, p := range refused {
		if text := webform.Text(commands.ReplaceAllString(p.html, "")); p.status == http.StatusOK || flag.MatchString(text) {
			t.Errorf("got %d, want a refusal that names no flag: %s", p.status, text)
		}
	}
}
