package console_test

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/browser"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The demo's console has a random path as its prefix. Its terminal tells what the workers have done.
func TestTheKeyboardAloneRepairsTheDemo(t *testing.T) {
	t.Parallel()
	b := browser.Start(t)
	for name, options := range map[string]browser.Options{"with JavaScript": {}, "without JavaScript": {NoScript: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			demo := startProgram(t, "demo", "--console")
			payments := demo.says(`http://\S+/payments`)
			p := b.NewPage(t, options)
			clickElsewhere(p, demo.says(linkPattern))
			p.WaitText("Overview")
			if scripts := p.Is(`!document.querySelector("[data-script]").hidden`); scripts == options.NoScript {
				t.Fatalf("the page's script has run: %v", scripts)
			}

			follow(p, "nav a", "Failures")
			p.WaitText("no article")
			giveReason(p, "imported") // the form offers a trial
			demo.says(`10 of 40 orders`)
			if options.NoScript {
				follow(p, "a", "Refresh")
			}
			p.WaitText("10 of 10 were applied")
			follow(p, "a", "Go on with the other 30")
			p.TabTo("[name=count][value=all]", "")
			p.TabTo("[name=pace]", "")
			p.Press("ArrowRight") // no limit
			giveReason(p, "the rest")
			demo.says(`Repaired: all 40 orders`)

			follow(p, "nav a", "Effects")
			follow(p, "tbody a", "Decide")
			var key string
			p.Eval(`document.querySelector(".copy code").textContent`, &key)
			provider := b.NewPage(t, options)
			provider.Open(payments)
			provider.TabTo("input", "")
			provider.Type(key)
			provider.Submit()
			provider.WaitText("The card was charged")
			if p.Is(`document.querySelector("[name=action]:checked")`) {
				t.Error("a decision is preselected")
			}
			p.TabTo("[value=done]", "")
			p.Press(" ")
			if !options.NoScript {
				refreshLeavesTheFormAlone(t, p)
			}
			giveReason(p, "found")
			demo.says(`Repaired: .* without a second call`)
			demo.says(`Nothing was taken or charged twice`)

			if !options.NoScript {
				p.Type("/order-10884200")
				p.Submit()
				p.WaitText("Replayed by on-call")
			}
		})
	}
}

// clickElsewhere follows a link from another site, as from a chat.
func clickElsewhere(p *browser.Page, link string) {
	p.Open("data:text/html," + url.PathEscape(fmt.Sprintf(`<a href="%s">the link</a>`, link)))
	follow(p, "a", "the link")
}

func follow(p *browser.Page, selector, text string) {
	p.TabTo(selector, text)
	p.Submit()
}

// giveReason types the reason of a form, and sends the form.
func giveReason(p *browser.Page, reason string) {
	p.TabTo("[name=reason]", "")
	p.Type(reason)
	p.Submit()
}

func refreshLeavesTheFormAlone(t *testing.T, p *browser.Page) {
	t.Helper()
	p.TabTo("[name=reason]", "")
	p.Type("a/b ") // here the slash is a character
	p.Eval(`document.getElementById("as-of").textContent = "old"`, nil)
	p.Wait(`document.getElementById("as-of").textContent != "old"`)
	if !p.Is(`document.activeElement.value == "a/b " && document.querySelector("[value=done]").checked`) {
		t.Error("a refresh has changed the form, or has moved the focus")
	}
}

func TestTheProgramServesThroughAnOutage(t *testing.T) {
	t.Parallel()
	database := proxy.Start(t, servers.PostgreSQL(t))
	store := sqlstore.New(drivers.Named(t, "pgx").Open(t, database.URL(), true), sqlstore.PostgreSQL, sqlstore.Config{})
	must.Succeed(t, store.Migrate(t.Context()))
	program := startProgram(t, "console", "--database", database.URL(), "--read-timeout", patience.String())
	link := program.says(linkPattern)
	database.Down()
	defer database.Up()

	p := browser.Start(t).NewPage(t, browser.Options{})
	clickElsewhere(p, link)
	p.Wait(`document.querySelector(".refusal")`)
	var overview string
	p.Eval(`location.href`, &overview)
	follow(p, "a", "See the checks")
	p.WaitText("can't connect")
	u, err := url.Parse(database.URL())
	must.Succeed(t, err)
	if password, _ := u.User.Password(); password != "" && p.Is(fmt.Sprintf("document.body.innerText.includes(%q)", password)) {
		t.Error("the page shows the password")
	}

	database.Up()
	await.Success(t, func() error {
		p.Open(overview)
		if p.Is(`document.querySelector(".refusal")`) {
			return errors.New("the console still says that the database is down")
		}
		return nil
	})

	p.Open(link)
	p.WaitText("This link doesn't work any more")
	clickElsewhere(p, overview) // the browser keeps the cookie back
	follow(p, "a", "Continue")
	p.WaitText("These tables have no consumer yet")
}
