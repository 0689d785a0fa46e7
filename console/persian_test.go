package console

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func TestNoEnglishIsLeftInPersian(t *testing.T) {
	l := newLab(t, Config{})
	l.fill("", "data")
	l.pausesItself()
	must.Succeed(l, l.store.SaveMinutes(t.Context(), []storage.WorkerMinute{{
		Width: 10 * time.Minute, Minute: time.Now(), SeenAt: time.Now(), Consumer: "inventory", Worker: "w", Host: "h", Kind: "worker", State: "unhealthy",
		Problems: []string{"the broker is unavailable (network timeout)", "handlers are stuck"},
		Warnings: []yekbar.Warning{{Text: "old idempotency keys can't be deleted", Mend: "give each relay its own name, or none"}},
	}}))
	l.serve(l.store, Config{TraceURL: "https://traces.example/{id}"})
	forms := l.everyForm()

	english := l.handler
	l.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Accept-Language", "fa")
		english.ServeHTTP(w, r)
	})

	// These are the names, IDs and reasons of the lab.
	data := "inventory charge-card nats topic admin viewer ada why a test w h x " +
		"json replayed text discarded conflict raw parked unknown answered outgoing dropped failing no stock"
	check := func(address string, p page) {
		if left := webform.Latin(p.html, data); left != nil {
			t.Errorf("%s has the English words %q", address, left)
			data += " " + strings.Join(left, " ") // once is enough
		}
	}

	check("checks", l.get("checks?wait=yes"))
	for _, l.user = range []User{viewer, admin} {
		l.crawl(check, "message?id=x", "message?id=x&position=99", "message?id=x&position=1", "replay?batch=x", "consumer?name=x", "x")
	}
	check("a typo", l.get("message?id=json").showValues().submit("correct", "payload", "{,"))

	// Many of the forms come too late, and are refused.
	for _, f := range forms {
		check(f.Target+" "+f.Fields.Get("action"), l.send(f))
	}
	l.crawl(check)
}
