package console

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// prefix is where the tests mount the console, without stripping it.
const prefix = "/admin/yekbar/"

var (
	viewer   = User{Name: "viewer", View: true}
	reader   = User{Name: "reader", View: true, SeeData: true}
	operator = User{Name: "operator", View: true, Act: true}
	admin    = User{Name: "admin", View: true, SeeData: true, Act: true, ActOnUnclear: true}
)

// A lab is a console over a store in memory.
type lab struct {
	*testing.T
	store   *memtest.Store
	handler http.Handler
	user    User
}

func newLab(t *testing.T, c Config) *lab {
	l := &lab{T: t, store: memtest.New(), user: admin}
	c.ReadTimeout = time.Minute // the machine may be busy
	l.serve(l.store, c)
	return l
}

// serve replaces the console, and so forgets its shared results.
func (l *lab) serve(store any, c Config) {
	l.Helper()
	c.User = func(*http.Request) (User, bool) { return l.user, l.user != User{} }
	c.Logger = slog.New(slog.DiscardHandler)
	var err error
	l.handler, err = New(store, c)
	must.Succeed(l, err)
}

type page struct {
	*lab
	status int
	header http.Header
	html   string
}

func request(method, address string, fields url.Values) *http.Request {
	r := httptest.NewRequest(method, prefix+strings.TrimPrefix(address, "./"), strings.NewReader(fields.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	return r
}

// do follows a redirect.
func (l *lab) do(r *http.Request) page {
	w := httptest.NewRecorder()
	l.handler.ServeHTTP(w, r)
	if w.Code == http.StatusSeeOther {
		return l.get(w.Header().Get("Location"))
	}
	return page{l, w.Code, w.Header(), w.Body.String()}
}

func (l *lab) get(address string) page { return l.do(request(http.MethodGet, address, nil)) }

func (l *lab) send(f webform.Form) page { return l.do(request(http.MethodPost, f.Target, f.Fields)) }

// form returns the form that offers an action, filled in.
func (p page) form(action string, pairs ...string) webform.Form {
	p.Helper()
	f, ok := webform.Offering(p.html, action, append([]string{"reason", "a test"}, pairs...)...)
	if !ok {
		p.Fatalf("no form offers %s: %s", action, webform.Text(p.html))
	}
	return f
}

func (p page) submit(action string, pairs ...string) page {
	p.Helper()
	return p.send(p.form(action, pairs...))
}

func (p page) showValues() page {
	p.Helper()
	for _, f := range webform.Forms(p.html) {
		if strings.HasPrefix(f.Target, "./values") {
			return p.send(f)
		}
	}
	p.Fatalf("no form shows the values: %s", webform.Text(p.html))
	return p
}

func (p page) want(status int, texts ...string) page {
	p.Helper()
	got := webform.Text(p.html)
	if p.status != status || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(got, text) }) {
		p.Fatalf("got %d, want %d and %q:\n%s", p.status, status, texts, got)
	}
	return p
}

func (p page) says(texts ...string) page {
	p.Helper()
	return p.want(http.StatusOK, texts...)
}

func (p page) lacks(texts ...string) page {
	p.Helper()
	for _, text := range texts {
		if got := webform.Text(p.html); strings.Contains(got, text) {
			p.Fatalf("the page says %q:\n%s", text, got)
		}
	}
	return p
}

// crawl visits each page to which links lead from the overview, and from these addresses.
func (l *lab) crawl(visit func(address string, p page), from ...string) {
	seen := map[string]bool{}
	for next := append([]string{"./"}, from...); len(next) > 0; next = next[1:] {
		if address := next[0]; !seen[address] && !strings.Contains(address, "theme=") && !strings.Contains(address, "lang=") {
			seen[address] = true
			p := l.get(address)
			visit(address, p)
			next = append(next, webform.Links(p.html)...)
		}
	}
}

func (l *lab) hold(h yekbar.HeldMessage) {
	l.Helper()
	if h.Message.ID == "" {
		h.Message.ID = h.MessageID
	}
	if h.Message.Payload == nil {
		h.Message.Payload = []byte(`{"units": 1}`)
	}
	h.Attempts = len(h.Errors)
	if h.State == yekbar.StateParked {
		h.Delay = time.Hour
	}
	_, err := l.store.Hold(l.Context(), &h, storage.AnyVersion)
	must.Succeed(l, err)
}

func (l *lab) dead(id, reason, failure string) {
	l.Helper()
	l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: id, State: yekbar.StateDead, Reason: reason, Errors: []string{failure}})
}

func (l *lab) park(id, failure string) {
	l.Helper()
	l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonDelayed, Errors: []string{failure}})
}

// pausesItself acts like a worker of inventory whose messages all fail.
func (l *lab) pausesItself() {
	l.Helper()
	must.Succeed(l, l.store.SavePositions(l.Context(), "inventory", map[string]string{"orders": "1"})) // a sign of life
	_, err := l.store.AddFailure(l.Context(), "inventory", storage.SelfPauseID, "no stock")
	must.Succeed(l, err)
}

// call holds an effect of charge-card whose call has begun. answer may be nil.
func (l *lab) call(m yekbar.Message, reason, failure string, answer []byte) {
	l.Helper()
	must.Succeed(l, l.store.Register(l.Context(), storage.Registration{Consumer: "charge-card", Subscription: effect.Subscription}))
	m.Header.Add("Idempotency-Key", "key-of-"+m.ID)
	h := yekbar.HeldMessage{Consumer: "charge-card", MessageID: m.ID, Message: m, State: yekbar.StateParked, Reason: yekbar.ReasonPlanned}
	l.hold(h)
	_, _, err := l.store.BeginCall(l.Context(), h.Consumer, m.ID, storage.AnyVersion, 0)
	must.Succeed(l, err)
	if answer != nil {
		must.Succeed(l, l.store.SetAnswer(l.Context(), h.Consumer, m.ID, answer))
	}
	h.State, h.Reason, h.Errors = yekbar.StateDead, reason, []string{failure}
	l.hold(h)
}

func (l *lab) unknown(id string) {
	l.Helper()
	l.call(yekbar.Message{ID: id}, yekbar.ReasonUnknown, "read tcp: connection reset by peer", nil)
}

// undeliverable adds a message to the outbox that a relay has given up.
func (l *lab) undeliverable(m yekbar.Message, failure string) {
	l.Helper()
	box, err := outbox.New(l.store, outbox.Config{})
	must.Succeed(l, err)
	must.Succeed(l, l.store.InTx(l.Context(), func(ctx context.Context, tx *memstore.Tx) error { return box.Add(ctx, tx, &m) }))
	q := l.store.OutboxQueue()
	leases, err := q.Lease(l.Context(), "test", nil, time.Minute)
	must.Succeed(l, err)
	_, err = q.Wake(l.Context(), leases.Lanes) // a message that was retried is given up, too
	must.Succeed(l, err)
	for _, r := range l.outgoing(outboxtable.Waiting) {
		r.Lane = leases.Lanes[outboxtable.LaneOf(&r.Message)]
		_, err := q.Settle(l.Context(), []outboxtable.Settled{{Row: r, Dead: true, Err: failure}}, false)
		must.Succeed(l, err)
	}
	must.Succeed(l, q.Leave(l.Context(), "test"))
}

func (l *lab) outgoing(state outboxtable.State) (all []*outboxtable.Row) {
	for r, err := range l.store.OutboxQueue().Rows(l.Context(), outboxtable.Filter{State: state}) {
		must.Succeed(l, err)
		all = append(all, r)
	}
	return all
}

// held returns the messages in a state, the oldest first.
func (l *lab) held(state yekbar.State) (all []*yekbar.HeldMessage) {
	for h, err := range l.store.Held(l.Context(), yekbar.HeldFilter{State: state}) {
		must.Succeed(l, err)
		all = append(all, h)
	}
	slices.Reverse(all)
	return all
}

// audit returns the audit log, the oldest entry first, each as "who action message".
func (l *lab) audit() (all []string) {
	for e, err := range l.store.Audit(l.Context(), yekbar.AuditFilter{}) {
		must.Succeed(l, err)
		all = append(all, strings.TrimSpace(e.By.Name+" "+e.Action+" "+e.MessageID))
	}
	slices.Reverse(all)
	return all
}

func (l *lab) wantAudit(want ...string) {
	l.Helper()
	if got := l.audit(); !slices.Equal(got, want) {
		l.Fatalf("the audit log has %q, want %q", got, want)
	}
}

// work does what a worker would do with the messages of inventory that are due. Those for
// which fails returns an error die again.
func (l *lab) work(fails func(id string) string) {
	l.Helper()
	due, err := l.store.TakeDue(l.Context(), "inventory", 1000, time.Minute)
	must.Succeed(l, err)
	for _, h := range due {
		if failure := fails(h.MessageID); failure != "" {
			l.dead(h.MessageID, yekbar.ReasonAttempts, failure)
			continue
		}
		_, err := l.store.Attempt(l.Context(), []yekbar.Claim{{Consumer: h.Consumer, MessageID: h.MessageID, FromParked: true}},
			func(context.Context, *memstore.Tx, []int) error { return nil })
		must.Succeed(l, err)
	}
}

func succeeds(string) string { return "" }
