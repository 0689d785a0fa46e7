package console

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// fill holds a message of each kind. They have name in their IDs, keys and topics, and data
// in their payloads, headers, answers and errors. It returns the findings of a check.
func (l *lab) fill(name, data string) func(context.Context) []Finding {
	failure := `take stock: refused: the customer "` + data + `" is not known`
	message := func(id, payload string) yekbar.Message {
		m := yekbar.Message{ID: id + name, Topic: "topic" + name, OrderingKey: id + name, Type: "type" + name, Subject: data, Payload: []byte(payload)}
		m.Header.Add("Tenant", data)
		return m
	}
	document := `{"customer": {"names": ["` + data + `"]}, "order": 7}`
	for _, h := range []yekbar.HeldMessage{
		{State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Message: message("json", document)},
		{State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Message: message("replayed", `"`+data+`"`)},
		{State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: message("text", data)},
		{State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: message("discarded", document)},
		{State: yekbar.StateDead, Reason: yekbar.ReasonConflict, Message: message("conflict", document)},
		{State: yekbar.StateDead, Reason: yekbar.ReasonUndecodable, Message: message("raw", ""), Raw: []byte(data)},
		{State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Message: message("parked", document)},
	} {
		h.Consumer, h.MessageID, h.Errors = "inventory", h.Message.ID, []string{failure, failure}
		l.hold(h)
	}
	l.call(message("unknown", document), yekbar.ReasonUnknown, failure, nil)
	l.call(message("answered", document), yekbar.ReasonAttempts, failure, []byte(document))
	out := message("outgoing", document)
	out.Source = "/shop"
	if words.Safe(name+data) != name+data { // the outbox refuses these
		out.ID, out.Topic, out.Type, out.Subject, out.OrderingKey, out.Header = "outgoing", "topic", "", "", "", nil
	}
	l.undeliverable(out, failure)
	_, err := l.store.AddFailure(l.Context(), "inventory", storage.SelfPauseID, failure)
	must.Succeed(l, err)
	_, err = l.store.AddFailure(l.Context(), "inventory", "failing"+name, failure)
	must.Succeed(l, errors.Join(err, l.store.Register(l.Context(), storage.Registration{Consumer: "inventory", Subscription: "nats" + name})))
	by := yekbar.Actor{Name: "ada" + name, Reason: "why" + name}
	must.Succeed(l, l.store.Discard(l.Context(), "inventory", "discarded"+name, storage.AnyVersion, by))
	l.unknown("dropped" + name)
	must.Succeed(l, l.store.Discard(l.Context(), "charge-card", "dropped"+name, storage.AnyVersion, by))
	must.Succeed(l, l.store.SetPaused(l.Context(), "charge-card", true, by))
	l.serve(l.store, Config{})
	l.get("failures?held-as=attempts&of=inventory&cause="+regexp.MustCompile(`cause=(\w+)`).FindStringSubmatch(l.get("failures").html)[1]).
		submit("replay", "count", "selected", "selected", "2")
	return func(context.Context) []Finding {
		return []Finding{{Check: name, Level: "problem", Text: failure, Mend: name}}
	}
}

// everyForm returns each action of each form that an admin is offered.
func (l *lab) everyForm() (all []webform.Form) {
	add := func(p page) {
		for _, f := range webform.Forms(p.html) {
			if len(f.Actions) == 0 {
				all = append(all, f)
			}
			for _, action := range f.Actions {
				all = append(all, p.form(action, "confirmed", "yes", "even-if-applied", "on"))
			}
		}
	}
	l.crawl(func(_ string, p page) { add(p) })
	add(l.get("message?id=json").showValues())
	return all
}

func TestEachRouteRefusesWhoMayNot(t *testing.T) {
	l := newLab(t, Config{})
	l.fill("", "data")
	forms := l.everyForm()
	before, offered := l.audit(), map[string]bool{}
	for name, route := range routes() {
		for user, status := range map[User]int{{}: 401, {View: true, Act: true}: 401, {Name: "x", SeeData: true, Act: true, ActOnUnclear: true}: 403} {
			l.user = user
			l.do(request(route.method, name+"?id=json", nil)).want(status).lacks("inventory", "Failures")
		}
		l.user = admin
		l.do(request(map[string]string{"GET": "POST", "POST": "GET"}[route.method], name, nil)).want(http.StatusMethodNotAllowed)
	}
	for _, f := range forms {
		action := f.Fields.Get("action")
		offered[action] = true
		l.user = admin
		for name, value := range map[string]string{"Sec-Fetch-Site": "same-site", "Origin": "https://other.example"} {
			r := request(http.MethodPost, f.Target, f.Fields)
			r.Header.Set(name, value)
			l.do(r).want(http.StatusForbidden, "another site")
		}
		l.do(request(http.MethodGet, f.Target+"&"+f.Fields.Encode(), nil)).want(http.StatusMethodNotAllowed)
		lacking := []User{viewer, {Name: "x", View: true, ActOnUnclear: true}}
		if action != "" {
			lacking = append(lacking, reader)
		}
		unclear := regexp.MustCompile(`=conflict|=unknown|=answered`).MatchString(f.Target) || strings.Contains(f.Target, "=charge-card&") && action != "resume" || strings.HasSuffix(f.Target, "of=charge-card")
		if action == "" || action == "correct" || unclear {
			lacking = append(lacking, operator)
		}
		for _, l.user = range lacking {
			if p := l.send(f); p.status != http.StatusForbidden {
				t.Errorf("%+v may %s %s: %d", l.user, action, f.Target, p.status)
			}
		}
	}
	l.wantAudit(before...)
	for _, action := range []string{"", "replay", "correct", "discard", "restore", "due", "pause", "resume", "done", "again", "drop", "retry", "stop"} {
		if !offered[action] {
			t.Errorf("no form offers %q, so it was not tested", action)
		}
	}
}

func TestPagesOfferOnlyWhatTheUserMay(t *testing.T) {
	l := newLab(t, Config{})
	l.fill("", "data")
	for user, want := range map[User][]string{viewer: nil, operator: {"discard", "due", "pause", "replay", "restore", "resume", "retry", "stop"}} {
		l.user = user
		var got []string
		l.crawl(func(_ string, p page) {
			for _, f := range webform.Forms(p.html) {
				got = append(got, f.Actions...)
				if strings.HasPrefix(f.Target, "./values") {
					got = append(got, f.Target)
				}
			}
		})
		slices.Sort(got)
		if got = slices.Compact(got); !slices.Equal(got, want) {
			t.Errorf("%s is offered %q", user.Name, got)
		}
	}
}

func TestASecretNeverReachesAViewerWithoutTheRight(t *testing.T) {
	const secret = "open sesame"
	l := newLab(t, Config{})
	checks := l.fill("", secret)
	l.serve(l.store, Config{ShowFields: []string{"order", "names"}, Checks: checks})
	leaks := func(p page) bool { return strings.Contains(p.html, "sesame") }
	l.get("checks?wait=yes")
	var addresses []string
	seen := 0
	l.crawl(func(address string, p page) { // it fills the shared results, too
		addresses = append(addresses, address)
		if leaks(p) {
			seen++
		}
		if strings.Contains(p.html, "<pre") && strings.Contains(p.html[strings.Index(p.html, "<pre"):strings.Index(p.html, "</dl></section>\n</div>")], "sesame") {
			t.Errorf("%s shows values that nobody has asked for", address)
		}
	}, "message?id=failing")
	if seen < 20 {
		t.Fatalf("an admin sees the secret on only %d pages", seen)
	}
	l.user = User{Name: "x", View: true, Act: true, ActOnUnclear: true}
	for _, address := range addresses {
		if p := l.get(address); strings.Contains(address, "value=") {
			p.want(http.StatusForbidden, "search errors")
		} else if leaks(p) {
			t.Errorf("%s: %s", address, webform.Text(p.html))
		}
	}
	l.get("failures?error=open").want(http.StatusForbidden)
	l.get("message?id=json").says(`"order": 7`, `"names": [ •••••• ]`, "Text hidden").lacks("is not known")
}

// noAudit is a store whose audit log takes no more entries.
type noAudit struct{ *memtest.Store }

func (noAudit) Record(context.Context, yekbar.AuditEntry) error {
	return errors.New("the disk is full")
}

func TestShowingValuesIsAudited(t *testing.T) {
	l := newLab(t, Config{})
	l.fill("", "open sesame")
	before := l.audit()
	l.user = reader
	l.get("message?id=answered").showValues().says(`"names": [ "open sesame" ]`, "Tenantopen sesame", "Answer{")
	l.get("message?id=raw").showValues().says("open sesame The audit log")
	l.get("message?id=outgoing&position=1").showValues().says(`"names": [ "open sesame" ]`)
	l.wantAudit(append(before, "reader show answered", "reader show raw", "reader show outgoing")...)
	l.serve(noAudit{l.store}, Config{})
	l.get("message?id=json").showValues().want(http.StatusServiceUnavailable, "the disk is full").lacks("sesame")
}

func TestTextStaysText(t *testing.T) {
	for _, attack := range []string{`'"><img/src=x/onerror=alert(1)>&amp;{0}|%zz#`, "\x1b[2J\x00\r\n\u202e\xff<img/"} {
		l := newLab(t, Config{})
		name := strings.NewReplacer("\x00", "", "\xff", "").Replace(attack) // no ID has these
		checks := l.fill(name, attack)
		l.hold(yekbar.HeldMessage{Consumer: name, MessageID: "a", State: yekbar.StateDead, Reason: yekbar.ReasonAttempts,
			Message: yekbar.Message{Payload: []byte(`{"<img/\u202e": "<img/` + "\u202e" + `"}`)}})
		l.serve(l.store, Config{Name: attack, Environment: attack, Flags: attack, Checks: checks, TraceURL: "https://traces.example/{id}"})
		l.user.Name = attack
		escaped := 0
		check := func(address string, p page) {
			if i := strings.IndexFunc(p.html, func(r rune) bool { return !words.Printable(r) && r != '\n' }); i >= 0 {
				t.Errorf("%s has %q", address, p.html[max(0, i-80):i+3])
			}
			if i := strings.Index(p.html, "<img"); i >= 0 || !utf8.ValidString(p.html) || strings.Contains(p.html, "ZgotmplZ") {
				t.Errorf("%s has %q", address, p.html[max(0, i-80):i+10])
			}
			escaped += strings.Count(p.html, "&lt;img")
		}
		l.crawl(func(address string, p page) {
			check(address, p.says()) // so each link has kept its ID
			if strings.Contains(p.html, `action="./values`) {
				check(address, p.showValues().says("Hide values"))
			}
		})
		for _, address := range []string{"failures?state=", "consumer?name=", "message?id=", "replay?batch=", "audit?after=", "audit?consumer=", "outbox?topic=", "?done=", "failures?error="} {
			check(address, l.get(address+url.QueryEscape(attack)))
		}
		check("an unknown page", l.get(url.PathEscape("<img"+attack)))
		if escaped < 500 {
			t.Errorf("the text is shown only %d times", escaped)
		}
		l.get(href("message", "id", "json"+name, "consumer", "inventory")).submit("replay").says("Replayed: 1 message")
	}
}

func TestEveryAnswerHasTheProtectingHeaders(t *testing.T) {
	l := newLab(t, Config{})
	for _, address := range []string{"./", "nothing", "change", "console.js"} {
		h := l.get(address).header
		if h.Get("Cache-Control") != "no-store" || h.Get("Referrer-Policy") != "same-origin" ||
			!strings.HasPrefix(h.Get("Content-Security-Policy"), "default-src 'none'") || !strings.Contains(h.Get("Content-Security-Policy"), "frame-ancestors 'none'") {
			t.Errorf("%s: %v", address, h)
		}
	}
}
