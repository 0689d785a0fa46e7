package service_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/health"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

const mailbox = "ann@example.com"

var errBrokerDown = fmt.Errorf("%w: no mailbox of %s", broker.ErrOutage, mailbox)

type downPublisher struct{ broker.Publisher }

func (downPublisher) Publish(context.Context, []*yekbar.Message) error { return errBrokerDown }

func TestProbesNameThePartAndTheKindOfAProblem(t *testing.T) {
	for _, test := range []struct {
		name       string
		cause      func(l lab)
		want       string
		staysReady bool
	}{
		{
			name: "a handler",
			cause: func(l lab) {
				noCustomer := func(context.Context, tx, *yekbar.Message) error { return errors.New("no customer " + mailbox) }
				l.Consume("inventory", l.broker.Source("orders"), noCustomer, yekbar.Config{}, worker.Config{})
				for i := range 50 {
					l.ok(l.broker.Publisher().Publish(l.t.Context(), []*yekbar.Message{{ID: fmt.Sprint(i), Topic: "orders"}}))
				}
			},
			want: `consumer "inventory": handler: the handler fails for every message`,
		},
		{
			name: "a source that is not open",
			cause: func(l lab) {
				l.Consume("inventory", l.openSource(&fault{err: errBrokerDown}), nothing, yekbar.Config{}, worker.Config{})
			},
			want: `consumer "inventory": broker: the broker is unavailable`,
		},
		{
			name: "a publisher that is not open",
			cause: func(l lab) {
				l.Outbox(l.openPublisher(&fault{err: errBrokerDown}), outbox.Config{}, outbox.RelayConfig{})
			},
			want: "a publisher: not connected since the start",
		},
		{
			name: "a destination of the relay",
			cause: func(l lab) {
				box := l.Outbox(downPublisher{l.broker.Publisher()}, outbox.Config{}, outbox.RelayConfig{Name: "first"})
				tell := func(ctx context.Context, tx tx, _ *yekbar.Message) error {
					return box.AddJSON(ctx, tx, "users."+mailbox, "", 1)
				}
				l.Consume("inventory", l.broker.Source("orders"), tell, yekbar.Config{}, worker.Config{})
				l.ok(l.broker.Publisher().Publish(l.t.Context(), []*yekbar.Message{{ID: "1", Topic: "orders"}}))
			},
			want:       "relay first: a destination is unavailable",
			staysReady: true,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, service.Config{})
				test.cause(l)
				stop, result := l.start()
				wait.For(t.Context(), time.Minute)

				// ServeProbes would open a port, which virtual time doesn't allow.
				probes := health.Mux(l.Health, l.Ready)
				answers := map[string]string{"/healthz": get(probes, "/healthz")}
				if !test.staysReady {
					answers["/readyz"] = get(probes, "/readyz")
					answers["Ready"] = fmt.Sprint(l.Ready())
				}

				for probe, answer := range answers {
					if !strings.Contains(answer, test.want) || strings.Contains(answer, mailbox) {
						t.Errorf("%s answers %q, want %q without the address", probe, answer, test.want)
					}
				}
				l.wantError(l.Health(), mailbox)
				stop()
				l.ok(result())
			})
		})
	}
}

func get(h http.Handler, path string) string {
	answer := httptest.NewRecorder()
	h.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
	return answer.Body.String()
}
