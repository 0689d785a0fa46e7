package console_test

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/console"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/browser"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var screenshots = flag.String("screenshots", "", "write a screenshot of every page into this `folder`")

// patience is the ReadTimeout of these tests. The default is too short for a busy machine, and
// the package console tests it in virtual time.
const patience = time.Minute

var quiet = slog.New(slog.DiscardHandler)

// long has no place where a line could break.
var long = strings.Repeat("0123456789abcdef", 9)

// A view is a page of the console.
type view struct {
	name, address string
	shows         string              // a CSS selector that tells it from other pages
	then          func(*browser.Page) // leads from the address to the page; may be nil
}

// tabs need no data.
var tabs = []view{
	{name: "overview", shows: "#flow"},
	{name: "failures", address: "failures", shows: ".filters"},
	{name: "parked", address: "failures?state=parked", shows: ".filters"},
	{name: "effects", address: "effects", shows: ".filters"},
	{name: "outbox", address: "outbox", shows: ".filters"},
	{name: "checks", address: "checks", shows: ".panel"},
	{name: "audit", address: "audit", shows: ".panel"},
	{name: "message-not-found", address: "message?id=" + long + "x", shows: ".empty"},
}

var details = []view{
	{name: "consumer", address: "consumer?name=inventory", shows: "#flow .plot"},
	// Which orders the replay has left depends on which failed first.
	{name: "message-dead", address: "failures?consumer=inventory", shows: "form:not(#bulk) [value=replay]", then: submitting(".messages tbody a[href*=order-]")},
	{name: "message-long", address: "message?id=" + long, shows: "[value=replay]"},
	{name: "message-values", address: "message?id=" + long, shows: "[value=correct]", then: submitting("form[action*=values] button")},
	{name: "message-typo", address: "message?id=" + long, shows: "#refused:focus ~ .if-correct", then: correcting("{,")},
	{name: "message-conflict", address: "message?id=order-20", shows: ".compare"},
	{name: "message-unknown", address: "message?consumer=charge-card&id=order-21", shows: "[value=done]"},
	{name: "message-outbox", address: "outbox", shows: "[value=retry]", then: submitting("tbody a")},
	{name: "discard", address: "failures", shows: "[name=confirmed]", then: submitting("#bulk [value=discard]")},
	{name: "wrong-parameter", address: "failures?state=" + long, shows: ".refusal"},
}

// submitting gives a reason if the page asks for one, and presses Enter on an element.
func submitting(selector string) func(*browser.Page) {
	return func(p *browser.Page) {
		p.Eval(fmt.Sprintf(`for (const e of document.getElementsByName("reason")) e.value = %q; document.querySelector(%q).focus()`, long, selector), nil)
		p.Submit()
	}
}

// correcting replays the message of a page with another payload.
func correcting(payload string) func(*browser.Page) {
	return func(p *browser.Page) {
		submitting("form[action*=values] button")(p)
		p.Eval(fmt.Sprintf(`document.querySelector("[value=correct]").click(); document.querySelector("textarea").value = %q`, payload), nil)
		submitting(".decision .primary")(p)
		p.Wait(`document.activeElement.id == "refused"`)
	}
}

func TestEveryPageFitsItsWindow(t *testing.T) {
	t.Parallel()
	b := browser.Start(t)
	database := proxy.Start(t, servers.PostgreSQL(t))
	store := sqlstore.New(drivers.Named(t, "pgx").Open(t, database.URL(), true), sqlstore.PostgreSQL, sqlstore.Config{Links: true})
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	// Each part has a console of its own, because a console keeps what it has read for some seconds.
	t.Run("empty", func(t *testing.T) { lookAt(t, b.NewPage(t, browser.Options{}), mount(t, store), "-empty", tabs) })
	t.Run("full", func(t *testing.T) {
		runTroubledShop(t, store)
		p, base := b.NewPage(t, browser.Options{}), mount(t, store)
		p.Open(base + "failures?consumer=inventory")
		p.Eval(`document.querySelector("[name=pace]").checked = true`, nil)
		submitting("#bulk [value=replay]")(p)
		replay := view{name: "replay", shows: "#progress"}
		p.Eval(`"replay" + location.search`, &replay.address)
		all := slices.Concat(tabs, details, []view{replay})
		lookAt(t, p, base, "", all)
		p.Open(base + "?lang=fa")
		if !p.Is(`document.dir == "rtl"`) {
			t.Error("Persian is not from right to left")
		}
		lookAt(t, p, base, "-persian", all)

		// Only a real database has the findings about its server.
		p.Open(base + "checks?wait=yes")
		var checks string
		p.Eval(`document.getElementById("checks").innerHTML`, &checks)
		if left := webform.Latin(checks, "inventory charge-card PostgreSQL Debian KiB MiB on off read committed active idle in transaction"); left != nil {
			t.Errorf("the checks have the English words %q", left)
		}
	})
	t.Run("down", func(t *testing.T) {
		database.Down()
		defer database.Up()
		var down []view
		for _, v := range tabs {
			if v.name != "checks" { // it says why
				v.shows = ".refusal"
			}
			down = append(down, v)
		}
		lookAt(t, b.NewPage(t, browser.Options{}), mount(t, store), "-down", down)
	})
}

// mount serves a console below a path that the server strips, and returns its address.
func mount(t *testing.T, store any) string {
	t.Helper()
	pages, err := console.New(store, console.Config{
		User: func(*http.Request) (console.User, bool) {
			return console.User{Name: "on-call", View: true, SeeData: true, Act: true, ActOnUnclear: true}, true
		},
		Name: "shop", Environment: "production", ShowFields: []string{"order", "note"}, TraceURL: "http://127.0.0.1/traces/{id}", Logger: quiet, ReadTimeout: patience,
	})
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewServer(http.StripPrefix("/admin/yekbar", pages))
	t.Cleanup(site.Close)
	return site.URL + "/admin/yekbar/"
}

// isCut finds what Overflow lets pass: a part that scrolls sideways, and one without its padding.
const isCut = `[...document.querySelectorAll("nav, .scroll")].some(e => e.scrollWidth > e.clientWidth + 1) ||
	[...document.querySelectorAll(".panel .body")].some(e => getComputedStyle(e).display == "contents")`

// lookAt opens each page, and shows it light, dark and on a phone.
func lookAt(t *testing.T, p *browser.Page, base, suffix string, views []view) {
	t.Helper()
	for _, v := range views {
		p.Open(base + v.address)
		if v.then != nil {
			v.then(p)
		}
		if !p.Is(fmt.Sprintf("document.querySelector(%q) && document.styleSheets[0].cssRules.length", v.shows)) {
			t.Errorf("%s%s has no %s, or no styles", v.name, suffix, v.shows)
		}
		for _, look := range []struct {
			name    string
			options browser.Options
		}{{"dark", browser.Options{Dark: true}}, {"phone", browser.Options{Width: 390}}, {"light", browser.Options{}}} {
			name := v.name + suffix + "-" + look.name
			p.Set(look.options)
			if wide := p.Overflow(); wide != "" {
				t.Errorf("%s: %s", name, wide)
			}
			if look.name == "phone" && p.Is(isCut) {
				t.Errorf("%s: a menu or a table is cut, or a part of a panel touches its edge", name)
			}
			if *screenshots == "" {
				continue
			}
			if err := errors.Join(os.MkdirAll(*screenshots, 0o755), os.WriteFile(filepath.Join(*screenshots, name+".png"), p.Screenshot(), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		for _, problem := range p.Problems() {
			t.Errorf("%s%s: %s", v.name, suffix, problem)
		}
	}
}
