package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/browser"
)

// The team of the pharmacy. The guest uses a console that is read-only. The others may act.
const (
	guest   = "guest@pharmacy.example"
	onCall  = "bob@pharmacy.example"
	support = "cleo@pharmacy.example" // also sees data
	lead    = "ada@pharmacy.example"  // also decides about messages that may have taken effect
)

const (
	userHeader = "X-Forwarded-Email"

	conflictPage = "failures?of=orders&held-as=conflict&cause="
	crashPage    = "message?consumer=orders&id=crash"
)

// troubles returns the pages of the pharmacy's troubles. The short test takes one of each kind.
func troubles() []view {
	main := []view{
		{name: "overview", shows: "#needs li"},
		{name: "conflict", address: conflictPage, shows: ".compare", then: submitting("tbody a")},
		{name: "crash", address: crashPage, shows: ".last"},
		{name: "outbox", address: "outbox", shows: "td.error"},
		{name: "self-pause", address: "consumer?name=billing", shows: "#why .bad"},
	}
	if testing.Short() {
		return main
	}
	return append(main, []view{
		{name: "causes", address: "failures", shows: ".causes"},
		{name: "parked", address: "failures?state=parked", shows: ".causes"},
		{name: "panic", address: "message?id=panic", shows: ".last"},
		{name: "outbox-message", address: "outbox", shows: ".last", then: submitting("tbody a")},
		{name: "checks", address: "checks?wait=yes", shows: ".findings li"},
	}...)
}

func TestATeamWorksBehindAProxy(t *testing.T) {
	t.Parallel()
	s, b := openPharmacy(t), browser.Start(t)
	readOnly := s.serveTeam("--read-only")
	team := s.serveTeam("--see-data", support+","+lead, "--act-on-unclear", lead)

	// The parts build on each other, so the first one that fails ends the test.
	step := func(name, site, user string, run func(member)) {
		if !t.Run(name, func(t *testing.T) { run(signIn(t, b, site, user)) }) {
			t.FailNow()
		}
	}

	step("a stranger sees nothing", team, "", func(m member) {
		m.says("The proxy sent no user name")
	})

	var causeLink string // it passes from the guest to support, and so to another console
	step("a guest sees the troubles, and no data", readOnly, guest, func(m member) {
		m.says("billing has paused itself", "Database error 22P02", "5 messages are dead", "2 messages of the outbox were not sent", "HTTP status 422")
		m.lookWithoutData("-guest", `document.querySelector("form[method=post] button:not([type=button])")`)

		m.open("checks?wait=yes")
		m.says("dead messages: 2")

		m.open("failures")
		m.says("Panic at", "Processes ended while they handled it", "The ID was used before")
		m.TabTo(".causes a", "Panic at")
		m.Eval(`document.activeElement.getAttribute("href")`, &causeLink)

		m.open("failures?error=" + illness)
		m.says("You may not search errors")
		m.wantStatus(http.StatusForbidden, `fetch("change?name=billing", {method: "POST", body: new URLSearchParams("action=pause&reason=x")})`)
	})

	step("support sees data, and decides nothing unclear", team, support, func(m member) {
		m.open(causeLink)
		m.says("the handler panicked: " + illness)
		if !testing.Short() {
			lookAt(m.T, m.Page, m.site, "-support", troubles())
		}

		m.openConflict()
		m.says("You may not decide about messages that may have taken effect")
		m.open(crashPage)
		follow(m.Page, "button", "Show values")
		m.says(`"for": "` + illness)
	})

	step("the person on call repairs without seeing data", team, onCall, func(m member) {
		m.open("?lang=fa")
		m.lookWithoutData("-on-call-persian", `document.querySelector("form[action*=values]")`)
		m.wantProblemInView()
		m.open("?lang=en")
		m.wantStatus(http.StatusForbidden, `fetch("values?consumer=orders&id=crash", {method: "POST"})`)

		s.insurerAccepts.Store(true)
		m.open("outbox")
		giveReason(m.Page, "the insurer has our contract now")
		await.True(m, time.Minute, "the insurer has both messages", func() bool { return s.accepted.Load() == 2 })

		m.open(causeLink)
		m.TabTo("[value=discard]", "")
		m.Submit()
		m.says("Discard 1 message of orders?", "Panic at")
		giveReason(m.Page, "a test order")

		m.open(crashPage)
		m.decide("replay", "the workers have more memory now")
		await.True(m, time.Minute, "the order is applied", func() bool { return s.accepted.Load() == 3 })

		m.open("failures?state=parked")
		giveReason(m.Page, "perhaps billing works now")
	})

	step("the lead decides about the conflict", team, lead, func(m member) {
		m.openConflict()
		m.decide("discard", "the till has sent it twice")

		m.open("audit")
		m.says(support, onCall, lead)
		lookAt(m.T, m.Page, m.site, "-lead", []view{{name: "audit", address: "audit", shows: "tbody"}})
	})

	want := []string{
		"yekbar outbox-routes", // of the relay's first start
		support + " show", onCall + " outbox-retry", onCall + " discard", onCall + " replay", onCall + " due", lead + " discard",
	}
	if got := slices.Compact(s.audit()); !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}

// serveTeam starts yekbar console behind a proxy that signs people in, and returns the proxy's address.
func (s *pharmacy) serveTeam(flags ...string) string {
	args := []string{
		"console", "--database", s.url, "--read-timeout", patience.String(), "--name", "pharmacy", "--environment", "production",
		"--user-header", userHeader, "--trusted-proxy", "127.0.0.1",
	}
	address := startProgram(s.T, append(args, flags...)...).says(`on 127\.0\.0\.1:\d+`)
	console, err := url.Parse("http://" + strings.TrimPrefix(address, "on "))
	must.Succeed(s, err)

	mux := http.NewServeMux()
	mux.HandleFunc("/sign-in", func(w http.ResponseWriter, r *http.Request) {
		http.SetCookie(w, &http.Cookie{Name: "session", Value: r.URL.Query().Get("as"), HttpOnly: true})
		http.Redirect(w, r, "/", http.StatusSeeOther)
	})
	mux.Handle("/", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(console)
		r.Out.Host = r.In.Host
		r.Out.Header.Del(userHeader)
		if session, err := r.In.Cookie("session"); err == nil {
			r.Out.Header.Set(userHeader, session.Value)
		}
	}})

	proxy := httptest.NewServer(mux)
	s.Cleanup(proxy.Close)
	return proxy.URL + "/"
}

// A member is a person of the team, with a tab of their own.
type member struct {
	*testing.T
	*browser.Page
	site string
}

func signIn(t *testing.T, b *browser.Browser, site, user string) member {
	m := member{t, b.NewPage(t, browser.Options{}), site}
	m.open("sign-in?as=" + user)
	return m
}

func (m member) open(address string) { m.Open(m.site + address) }

func (m member) openConflict() {
	m.open(conflictPage)
	submitting("tbody a")(m.Page)
}

// says wants texts on the page as it is now.
func (m member) says(texts ...string) {
	m.Helper()
	var page string
	m.Eval(`document.body.innerText`, &page)
	for _, text := range texts {
		if !strings.Contains(page, text) {
			m.Errorf("the page lacks %q:\n%s", text, page)
		}
	}
}

// wantProblemInView wants the whole problem of a worker on a phone's screen, without scrolling sideways.
func (m member) wantProblemInView() {
	m.open("consumer?name=billing")
	m.Set(browser.Options{Width: 390})
	defer m.Set(browser.Options{})

	m.Wait(`document.querySelector("tr.more")`)
	if !m.Is(`(box => box.left >= 0 && box.right <= innerWidth)(document.querySelector("tr.more td > *").getBoundingClientRect())`) {
		m.Error("a worker's problem is cut off")
	}
}

// decide chooses an action on the page of a message.
func (m member) decide(action, reason string) {
	m.Eval(fmt.Sprintf(`document.querySelector("[name=action][value=%s]").click()`, action), nil)
	giveReason(m.Page, reason)
}

// wantStatus sends a request that no page offers to this person.
func (m member) wantStatus(want int, fetch string) {
	m.Helper()
	m.Eval(fetch+`.then(answer => { window.answered = answer.status }); 0`, nil)
	m.Wait(`window.answered`)

	var got int
	m.Eval(`window.answered`, &got)
	if got != want {
		m.Errorf("%s gets %d, want %d", fetch, got, want)
	}
}

// lookWithoutData looks at each trouble. No page may have the illness, and on none may the
// JavaScript expression forbidden be true.
func (m member) lookWithoutData(suffix, forbidden string) {
	for _, v := range troubles() {
		lookAt(m.T, m.Page, m.site, suffix, []view{v})
		if m.Is(fmt.Sprintf(`document.documentElement.outerHTML.includes(%q)`, illness)) {
			m.Errorf("%s%s shows the illness", v.name, suffix)
		}
		if m.Is(forbidden) {
			m.Errorf("%s%s has %s", v.name, suffix, forbidden)
		}
	}
}
