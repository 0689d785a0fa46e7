package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/textproto"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/webform"
	"github.com/yekbar-go/yekbar/internal/records/errorkind"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// A driverError is like the errors of pgx.
type driverError struct{ state string }

func (e driverError) Error() string    { return "diabetes is in the list twice" }
func (e driverError) SQLState() string { return e.state }

// consume runs a worker of inventory until the test ends. Each key of handlers is the ID of a message.
func (l *lab) consume(config worker.Config, handlers map[string]func() error) {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders"}})
	for id := range handlers {
		m := &yekbar.Message{ID: id, Topic: "orders", Payload: []byte(`{"patient": 7}`)}
		must.Succeed(l, b.Publisher().Publish(l.Context(), []*yekbar.Message{m}))
	}

	handle := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error { return handlers[m.ID]() }
	consumer, err := yekbar.NewConsumer("inventory", l.store, handle, yekbar.Config{})
	must.Succeed(l, err)
	config.Logger = slog.New(slog.DiscardHandler)
	w, err := worker.New(b.Source("orders"), consumer, config)
	must.Succeed(l, err)

	ended := make(chan error)
	go func() { ended <- w.Run(l.Context()) }()
	l.Cleanup(func() { must.Succeed(l, <-ended) })
}

func failsWith(err error) func() error { return func() error { return err } }

// wantHidden opens each page as a user who may do everything but see data. None may have these texts.
func (l *lab) wantHidden(texts ...string) {
	l.Helper()
	l.user = User{Name: "x", View: true, Act: true, ActOnUnclear: true}
	l.crawl(func(address string, p page) {
		for _, text := range texts {
			if strings.Contains(p.says().html, text) {
				l.Errorf("%s has %q: %s", address, text, webform.Text(p.html))
			}
		}
	}, "checks?wait=yes")
}

func TestAViewerSeesOnlyTheFactsOfAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.consume(worker.Config{MaxAttempts: 1, FailureLimit: -1}, map[string]func() error{
			"plain":    failsWith(errors.New("the patient has diabetes")),
			"other":    failsWith(errors.New("no tariff covers diabetes")),
			"panic":    func() error { panic("diabetes") },
			"database": failsWith(fmt.Errorf("add diabetes: %w", driverError{"23505"})),
			"unfit":    failsWith(fmt.Errorf("%w: no column diabetes: %w", yekbar.ErrEnvironment, driverError{"42703"})),
		})
		later(3 * time.Minute)
		l.undeliverable(yekbar.Message{ID: "letter", Topic: "mail"}, "the receiver refuses diabetes")
		l.call(yekbar.Message{ID: "call"}, yekbar.ReasonUnknown, "no answer about diabetes", nil)
		l.get("failures").says("the patient has diabetes")

		l.wantHidden("diabetes")
		causes := l.get("failures").says("Database error 23505", "Panic at console.TestAViewerSeesOnlyTheFactsOfAnError", "(fault_test.go:")
		l.get("./").says("don’t fit the database", "42703")
		l.get("checks?wait=yes").says("messages wait: database-unfit 42703")

		names := map[string]bool{}
		for _, name := range regexp.MustCompile(`cause [0-9a-f]{6}`).FindAllString(webform.Text(causes.html), -1) {
			names[name] = true
		}
		if len(names) != 4 {
			t.Errorf("four causes have the names %v", names)
		}

		// The pages after a change show the cause, too.
		causes.submit("discard").says("Discard 1 message").lacks("diabetes")
		causes.submit("replay").says("1 message of inventory", "cause ").lacks("diabetes")
		l.wantHidden("diabetes")
	})
}

func TestAViewerSeesNoTextOfASelfPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		handlers := map[string]func() error{}
		for i := range 5 {
			handlers[fmt.Sprint(i)] = failsWith(driverError{"diabetes"}) // Health names the SQLSTATE
		}
		l.consume(worker.Config{FailureLimit: 3}, handlers)
		later(10 * time.Minute)

		l.get("./").says("has paused itself", "diabetes")
		l.wantHidden("diabetes")
	})
}

func TestAViewerSeesOnlyTheStatusOfAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.perform(1, effect.Config{}, failsWith(&textproto.Error{Code: 550, Msg: "no mail about diabetes"}))
		later(time.Minute)

		l.get("effects").says("diabetes")
		l.wantHidden("diabetes")
		l.get("effects").says("SMTP status 550")
	})
}

func TestTheWordsOfAHandlerPassForNoFact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, Config{})
		l.consume(worker.Config{MaxAttempts: 1, FailureLimit: -1}, map[string]func() error{
			"state": failsWith(errors.New("ERROR: no (SQLSTATE 23505)")),
			"panic": failsWith(errors.New("diabetes.x (diabetes.go:7): yekbar: the handler panicked: no")),
			"stamp": failsWith(errors.New(`no [2000-01-01T00:00:00.000Z, kind panic, code 23505, place diabetes (a.go:7), release "diabetes"]`)),
			"word":  failsWith(driverError{"diabetes"}),
		})
		l.park("unfit", errortext.Stamped(errors.New(yekbar.ErrEnvironment.Error()), nil, ""))
		later(3 * time.Minute)

		l.wantHidden("diabetes", "23505", "Panic", "fit the database", "inventory: messages wait")
	})
}

func TestTheWordsOfADestinationPassForNoFact(t *testing.T) {
	for failure, isUnrouted := range map[error]bool{broker.ErrUnroutable: true, errors.New(broker.ErrUnroutable.Error()): false} {
		causes := []*operate.Cause{{HeldAs: "waiting", Newest: errortext.Stamped(failure, nil, "")}}
		v := &visit{language: languages["en"], user: viewer}
		if text := v.outboxError(causes, "waiting", errorkind.Unroutable); (text != "") != isUnrouted {
			t.Errorf("the overview says %q", text)
		}
	}
}

func TestAViewerCanTestNoGuessAtAnError(t *testing.T) {
	const failure = "the patient has diabetes"
	id := errortext.ID(failure)

	l := newLab(t, Config{})
	l.dead("a", yekbar.ReasonAttempts, failure)
	l.dead("b", yekbar.ReasonAttempts, failure)
	byID := "failures?of=inventory&held-as=attempts&cause="
	form := l.get(byID+id).says("2 messages of inventory", "--cause "+id).form("replay")
	l.get("failures").submit("replay", "count", "selected", "selected", "1")

	l.wantHidden(id, id[:6], "--all")

	// A right guess gets the same answer as a wrong one.
	for _, guess := range []string{id, errortext.ID("the patient is well")} {
		l.get(byID + guess).want(http.StatusForbidden)
		l.do(request(http.MethodPost, "change?of=inventory&held-as=attempts&cause="+guess, form.Fields)).want(http.StatusForbidden)
	}

	// A link from a user with more rights leads to the same cause.
	l.get(strings.Replace(form.Target, "change", "failures", 1)).says("1 message of inventory")
}

func TestEachKindOfErrorHasAText(t *testing.T) {
	for _, kind := range errorkind.All {
		if kindTexts[kind] == "" {
			t.Errorf("kindTexts in fault.go lacks the kind %q", kind)
		}
	}
}
