package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// tab sends the form of an action, and returns the address at which the browser then stays.
func (p page) tab(action string, pairs ...string) string {
	p.Helper()
	f := p.form(action, pairs...)
	w := httptest.NewRecorder()
	p.handler.ServeHTTP(w, request(http.MethodPost, f.Target, f.Fields))
	if w.Code != http.StatusSeeOther {
		p.Fatalf("%s: got %d, want a redirect", action, w.Code)
	}
	return w.Header().Get("Location")
}

func TestABannerEndsWhenItIsNoLongerTrue(t *testing.T) {
	diesAgain := func(l *lab) { l.work(func(string) string { return "no stock" }) }
	inOtherTab := func(address, action string) func(*lab) {
		return func(l *lab) { l.get(address).submit(action) }
	}
	relayGivesUp := func(l *lab) { l.undeliverable(yekbar.Message{ID: "another", Topic: "mail"}, "too large") }

	for _, c := range []struct {
		name, address string
		before        []string // actions on the same page
		action        string
		banner        string
		then          func(*lab)
	}{
		{"pause", "consumer?name=inventory", nil, "pause", "Paused. Within", inOtherTab("consumer?name=inventory", "resume")},
		{"resume", "consumer?name=inventory", []string{"pause"}, "resume", "Resumed.", inOtherTab("consumer?name=inventory", "pause")},
		{"replay", "message?id=a", nil, "replay", "Replayed: 1", diesAgain},
		{"due", "message?id=a", []string{"replay"}, "due", "Made due: 1", diesAgain},
		{"discard", "message?id=a", nil, "discard", "Discarded: 1", inOtherTab("message?id=a", "restore")},
		{"restore", "message?id=a", []string{"discard"}, "restore", "Restored: 1", inOtherTab("message?id=a", "discard")},
		{"call again", "message?id=call", nil, "again", "Call repeated: 1", func(l *lab) { l.unknown("call") }},
		{"discard a cause", "failures", []string{"discard"}, "discard", "Discarded: 1", inOtherTab("message?id=a", "restore")},
		{"send one", "message?id=letter&position=1", nil, "retry", "Retried in the outbox: 1", relayGivesUp},
		{"send all", "outbox", nil, "retry", "Retried in the outbox: 1", relayGivesUp},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, Config{})
				l.dead("a", yekbar.ReasonAttempts, "no stock")
				l.unknown("call")
				l.undeliverable(yekbar.Message{ID: "letter", Topic: "mail"}, "too large")

				p := l.get(c.address)
				for _, action := range c.before {
					p = p.submit(action)
				}
				address := p.tab(c.action)
				l.get(address).says(c.banner)

				later(time.Second)
				c.then(l)
				l.get(address).says().lacks(c.banner)
			})
		})
	}
}

func TestABannerStaysWhileItIsTrue(t *testing.T) {
	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonAttempts, "no stock")
	address := l.get("message?id=a").tab("replay")
	l.work(succeeds)
	l.get(address).says("Replayed: 1 message", "Applied")
}

func TestNoOtherPageShowsABanner(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(1)
	for _, address := range []string{"./", "failures", "effects", "outbox", "checks", "audit"} {
		l.get(address + "?done=pause").says().lacks("Paused")
	}
}

func TestAResumePromisesNoWorkersThatDontRun(t *testing.T) {
	l := newLab(t, Config{})
	l.park("a", "not yet")
	l.get("consumer?name=inventory").submit("pause").submit("resume").says("Resumed.", "No worker").lacks("its workers go on.")

	l.pausesItself()
	l.get("consumer?name=inventory").submit("pause").submit("resume").says("Paused itself").lacks("Resumed.")
}

// The script compares the versions, and then says that the form is out of date.
func TestTheFormOfAnOutgoingMessageHasAVersion(t *testing.T) {
	l := newLab(t, Config{})
	l.undeliverable(yekbar.Message{ID: "letter", Topic: "mail"}, "too large")
	dead := l.get("message?id=letter&position=1")
	waiting := dead.submit("retry")

	before, after := dead.form("retry").Fields.Get("version"), waiting.form("retry").Fields.Get("version")
	if before != string(outboxtable.Dead) || after == before || !strings.Contains(waiting.html, `id="changed"`) {
		t.Errorf("the versions are %q and %q, or the page has no notice for a change", before, after)
	}
}

func TestASecondPauseKeepsTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.park("a", "not yet")
		firstTab, secondTab := l.get("consumer?name=inventory"), l.get("consumer?name=inventory")
		firstTab.submit("pause", "reason", "a migration")

		later(time.Minute)
		l.user = operator
		secondTab.submit("pause", "reason", "to be safe").says("It was paused already", "Paused by admin: “a migration” 00:00:00").lacks("to be safe")
		l.wantAudit("admin pause", "operator pause")
	})
}
