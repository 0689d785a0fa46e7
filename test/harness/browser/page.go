package browser

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// Options say how a page is shown. The zero value is a light window of 1440 by 900, with scripts.
type Options struct {
	Width    int // in CSS pixels
	Dark     bool
	NoScript bool // the page's own scripts don't run; those of the test do
}

// A Page is a tab with cookies of its own. Its methods end the test if they fail, so call them from
// the test's goroutine.
type Page struct {
	t       testing.TB
	browser *Browser
	session string

	mu       sync.Mutex
	loads    int
	problems []string
}

// NewPage opens an empty tab, which is closed with the test.
func (b *Browser) NewPage(t testing.TB, o Options) *Page {
	t.Helper()
	p := &Page{t: t, browser: b}
	var made struct{ BrowserContextID, TargetID, SessionID string }
	p.call("Target.createBrowserContext", nil, &made)
	p.call("Target.createTarget", fields{"url": "about:blank", "browserContextId": made.BrowserContextID}, &made)
	p.call("Target.attachToTarget", fields{"targetId": made.TargetID, "flatten": true}, &made)
	p.session = made.SessionID
	b.mu.Lock()
	b.pages[p.session] = p
	b.mu.Unlock()
	t.Cleanup(func() {
		if t.Failed() {
			var text string
			err := p.eval(`location.href + "\n" + document.body.innerText`, &text)
			t.Logf("the browser shows %s (error: %v)", text, err)
		}
		for _, problem := range p.Problems() {
			t.Error("the browser reports:", problem)
		}
		if err := b.call("", "Target.disposeBrowserContext", fields{"browserContextId": made.BrowserContextID}, nil); err != nil {
			t.Error(err)
		}
	})
	for _, events := range []string{"Page", "Runtime", "Log"} {
		p.call(events+".enable", nil, nil)
	}
	p.call("Emulation.setFocusEmulationEnabled", fields{"enabled": true}, nil) // also while other tabs are open
	p.Set(o)
	return p
}

// Set changes the options. Only NoScript needs the page to be loaded again.
func (p *Page) Set(o Options) {
	p.t.Helper()
	scheme := "light"
	if o.Dark {
		scheme = "dark"
	}
	p.call("Emulation.setDeviceMetricsOverride", fields{"width": cmp.Or(o.Width, 1440), "height": 900, "deviceScaleFactor": 1, "mobile": false}, nil)
	p.call("Emulation.setEmulatedMedia", fields{"features": []fields{{"name": "prefers-color-scheme", "value": scheme}}}, nil)
	p.call("Emulation.setScriptExecutionDisabled", fields{"value": o.NoScript}, nil)
}

func (p *Page) call(method string, params fields, result any) {
	p.t.Helper()
	if err := p.browser.call(p.session, method, params, result); err != nil {
		p.t.Fatal(err)
	}
}

// observe takes note of an event.
func (p *Page) observe(m message) {
	var event struct {
		Entry            struct{ Source, Level, Text string }
		ExceptionDetails exception
	}
	_ = json.Unmarshal(m.Params, &event) // events of other shapes don't matter
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case m.Method == "Page.loadEventFired":
		p.loads++
	case m.Method == "Runtime.exceptionThrown":
		p.problems = append(p.problems, event.ExceptionDetails.Error())
	// The source network reports each status from 400, which a test may well expect.
	case m.Method == "Log.entryAdded" && event.Entry.Level == "error" && event.Entry.Source != "network":
		p.problems = append(p.problems, event.Entry.Text)
	}
}

// Problems returns the script errors and the violations of the Content-Security-Policy since its
// last call. Those that no call has returned fail the test.
func (p *Page) Problems() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	problems := p.problems
	p.problems = nil
	return problems
}

// Open goes to an address, as if it were typed, and waits until the page is loaded.
func (p *Page) Open(url string) {
	p.t.Helper()
	p.load(func() {
		var result struct{ ErrorText string }
		p.call("Page.navigate", fields{"url": url}, &result)
		if result.ErrorText != "" {
			p.t.Fatalf("open %s: %s", url, result.ErrorText)
		}
	})
}

// load calls begin, and waits until a new page is loaded.
func (p *Page) load(begin func()) {
	p.t.Helper()
	loads := func() int {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.loads
	}
	before := loads()
	begin()
	await.True(p.t, bound, "a new page", func() bool { return loads() > before })
}

// An exception is an error that a script has thrown.
type exception struct {
	Text      string
	Exception struct{ Description string }
}

func (e *exception) Error() string { return e.Text + " " + e.Exception.Description }

func (p *Page) eval(expression string, result any) error {
	var reply struct {
		Result           struct{ Value json.RawMessage }
		ExceptionDetails *exception
	}
	err := p.browser.call(p.session, "Runtime.evaluate", fields{"expression": expression, "returnByValue": true, "awaitPromise": true}, &reply)
	switch {
	case err != nil:
		return err
	case reply.ExceptionDetails != nil:
		return reply.ExceptionDetails
	case result == nil:
		return nil
	}
	return json.Unmarshal(reply.Result.Value, result)
}

// Eval stores the value of a JavaScript expression in result, which may be nil.
func (p *Page) Eval(expression string, result any) {
	p.t.Helper()
	if err := p.eval(expression, result); err != nil {
		p.t.Fatalf("%s: %v", expression, err)
	}
}

// Is reports whether a JavaScript expression is true.
func (p *Page) Is(expression string) (yes bool) {
	p.t.Helper()
	p.Eval("Boolean("+expression+")", &yes)
	return yes
}

// Wait waits until a JavaScript expression is true. The browser may go to other pages meanwhile.
func (p *Page) Wait(expression string) {
	p.t.Helper()
	await.True(p.t, bound, expression, func() (yes bool) {
		return p.eval(`document.readyState == "complete" && Boolean(`+expression+`)`, &yes) == nil && yes
	})
}

// WaitText waits until the page shows a text.
func (p *Page) WaitText(text string) {
	p.t.Helper()
	p.Wait(fmt.Sprintf("document.body.innerText.includes(%q)", text))
}

// Screenshot returns a PNG of the whole page.
func (p *Page) Screenshot() []byte {
	p.t.Helper()
	var size fields
	p.Eval(`({x: 0, y: 0, width: innerWidth, height: document.documentElement.scrollHeight, scale: 1})`, &size)

	// If a page from right to left fits its window, Chromium would shift it in a capture beyond the window.
	isLong := p.Is(`document.documentElement.scrollHeight > innerHeight`)
	var shot struct{ Data []byte }
	p.call("Page.captureScreenshot", fields{"clip": size, "captureBeyondViewport": isLong}, &shot)
	return shot.Data
}

// Overflow names the elements that make the page wider than the window, or returns "". An element
// may be wider inside a box that scrolls or clips it.
func (p *Page) Overflow() string {
	p.t.Helper()
	var found []string
	p.Eval(`(() => {
		const width = document.documentElement.clientWidth, found = [];
		const look = parent => {
			for (const e of parent.children) {
				const box = e.getBoundingClientRect();
				if (box.width > 1 && (box.left < -1 || box.right > width + 1)) found.push(e.cloneNode().outerHTML);
				else if (getComputedStyle(e).overflowX == "visible") look(e);
			}
		};
		look(document.body);
		const page = document.documentElement.scrollWidth;
		return page > width ? ["the page has " + page + " px, the window " + width, ...found] : found;
	})()`, &found)
	return strings.Join(found[:min(len(found), 5)], "; ")
}
