package console

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/yekbar-go/yekbar"
)

// balance puts two consoles in the place of the lab's one. The first gets the forms, and the
// second all other requests. The browser may keep cookies.
func (l *lab) balance(c Config, keepsCookies bool) {
	consoles := map[string]http.Handler{}
	for _, method := range []string{http.MethodPost, http.MethodGet} {
		l.serve(l.store, c)
		consoles[method] = l.handler
	}
	var cookies []*http.Cookie
	l.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, cookie := range cookies {
			r.AddCookie(cookie)
		}
		consoles[r.Method].ServeHTTP(w, r)
		if keepsCookies {
			cookies = append((&http.Response{Header: w.Header()}).Cookies(), cookies...)
		}
	})
}

func TestAnotherConsoleShowsTheChange(t *testing.T) {
	for _, keepsCookies := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			l := newLab(t, Config{})
			l.dead("a", yekbar.ReasonAttempts, "no stock")
			l.undeliverable(yekbar.Message{ID: "letter-1", Topic: "orders"}, "too large")
			l.balance(Config{}, keepsCookies)
			l.get("consumer?name=inventory").submit("pause").says("Paused by admin").submit("resume").lacks("Paused by admin").form("pause")
			l.get("message?id=a").submit("discard").submit("restore").form("replay")
			l.get("outbox").says("too large").submit("retry", "count", "all").lacks("too large")
			l.get("failures").submit("discard").submit("discard").lacks("no stock")
		})
	}
}

func TestLaterPagesOfAnotherConsoleShowTheChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.park("a", "not yet")
		l.balance(Config{Checks: func(context.Context) []Finding {
			return []Finding{{Check: "log", Level: "ok", Text: strings.Join(l.audit(), ", ")}}
		}}, true)
		pages := map[string]string{"./": "inventory is paused", "consumer?name=inventory": "Paused by admin", "audit": "a test", "checks": "admin pause"}
		for address, text := range pages {
			l.get(address).lacks(text)
		}
		l.get("consumer?name=inventory").submit("pause")
		for address, text := range pages {
			l.get(address).says(text)
		}
	})
}
