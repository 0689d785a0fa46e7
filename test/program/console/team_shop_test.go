package console_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// illness is in each payload, header and error of the pharmacy. It looks like any other word.
const illness = "diabetes"

// A pharmacy has the troubles that the demo's shop lacks. Its workers run until the test ends.
//
//   - The consumer "orders" has a conflict, a crash, a panic, and two errors of its handler.
//   - The consumer "billing" has paused itself.
//   - The insurer has refused two messages of the outbox.
type pharmacy struct {
	*testing.T
	url    string
	store  *sqlstore.Store
	broker *membroker.Broker
	outbox *outbox.Outbox[*sql.Tx]

	insurerAccepts atomic.Bool
	accepted       atomic.Int32 // by the insurer
}

func openPharmacy(t *testing.T) *pharmacy {
	s := &pharmacy{T: t, url: servers.PostgreSQL(t)}
	s.store = sqlstore.New(drivers.Named(t, "pgx").Open(t, s.url, true), sqlstore.PostgreSQL, sqlstore.Config{Links: true})
	must.Succeed(t, s.store.Migrate(t.Context()))
	s.broker = membroker.New(membroker.Config{Capabilities: membroker.Typical(), Topics: []string{"orders", "billing"}})

	var err error
	s.outbox, err = outbox.New(s.store, outbox.Config{})
	must.Succeed(t, err)

	s.crashOn("crash")
	for _, id := range []string{"sold-1", "sold-2", "refused", "unlisted", "panic"} {
		s.publish("orders", id, 1)
	}
	for i := range 4 {
		s.publish("billing", fmt.Sprint("bill-", i), 1)
	}
	s.run()

	s.awaitTroubles(4)
	s.publish("orders", "sold-1", 2) // the conflict
	s.awaitTroubles(5)
	return s
}

func prescription(topic, id string, units int) *yekbar.Message {
	m := &yekbar.Message{ID: id, Topic: topic, Payload: fmt.Appendf(nil, `{"for": %q, "units": %d}`, illness, units)}
	m.Header.Add("Ward", illness)
	return m
}

func (s *pharmacy) publish(topic, id string, units int) {
	must.Succeed(s, s.broker.Publisher().Publish(s.Context(), []*yekbar.Message{prescription(topic, id, units)}))
}

// crashOn parks a message, with the records that killed processes leave behind.
func (s *pharmacy) crashOn(id string) {
	m := prescription("orders", id, 1)
	_, err := whole.Backend(s.store).Hold(s.Context(), &yekbar.HeldMessage{
		Consumer: "orders", MessageID: id, Message: *m, Fingerprint: m.Fingerprint(), State: yekbar.StateParked, Reason: yekbar.ReasonDelayed,
	}, storage.AnyVersion)
	must.Succeed(s, err)

	await.True(s, time.Minute, "three crashes are recorded", func() bool {
		attempts, err := whole.Backend(s.store).Start(s.Context(), "orders", id, time.Millisecond)
		must.Succeed(s, err)
		return attempts.Crashed >= 3
	})
}

func (s *pharmacy) order(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
	switch m.ID {
	case "refused":
		return errors.New("the doctor has ruled out " + illness)
	case "unlisted":
		return errors.New(illness + " is in no tariff")
	case "panic":
		panic(illness)
	}
	return s.outbox.Add(ctx, tx, prescription("claims", "claim-of-"+m.ID, 1))
}

func (s *pharmacy) bill(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
	return onlyError(tx.ExecContext(ctx, "SELECT CAST(CAST($1 AS text) AS integer)", illness))
}

// ServeHTTP is the insurer.
func (s *pharmacy) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	if !s.insurerAccepts.Load() {
		http.Error(w, illness+" is not covered", http.StatusUnprocessableEntity)
		return
	}
	s.accepted.Add(1)
}

func (s *pharmacy) run() {
	consume := func(name string, handler yekbar.Handler[*sql.Tx], config worker.Config) *worker.Worker {
		consumer, err := yekbar.NewConsumer(name, s.store, handler, yekbar.Config{})
		must.Succeed(s, err)
		config.Release = "v2.4.0"
		config.Logger = quiet
		w, err := worker.New(s.broker.Source(name), consumer, config)
		must.Succeed(s, err)
		return w
	}
	orders := consume("orders", s.order, worker.Config{MaxAttempts: 1, FailureLimit: -1})
	billing := consume("billing", s.bill, worker.Config{FailureLimit: 3})

	insurer := httptest.NewServer(s)
	s.Cleanup(insurer.Close)
	publisher, err := webhook.NewPublisher(webhook.PublisherConfig{URL: insurer.URL, Format: webhook.CloudEvents})
	must.Succeed(s, err)
	relay, err := outbox.NewRelay(s.store, publisher, outbox.RelayConfig{MaxAttempts: 1, Logger: quiet})
	must.Succeed(s, err)

	ended := make(chan error, 1)
	go func() { ended <- worker.RunAll(s.Context(), orders, billing, relay) }()
	s.Cleanup(func() { must.Succeed(s, <-ended) })
}

// awaitTroubles waits for the self-pause, the dead messages of the outbox, and so many of "orders".
func (s *pharmacy) awaitTroubles(dead int64) {
	op, err := operate.New(s.store)
	must.Succeed(s, err)

	await.Success(s, func() error {
		held, heldErr := whole.Backend(s.store).CountHeld(s.Context(), "orders")
		sent, sentErr := whole.Backend(s.store).OutboxQueue().Stats(s.Context())
		billing, billingErr := op.Known(s.Context(), "billing")
		if held.Dead != dead || sent.Dead != 2 || billing.SelfPausedAt.IsZero() {
			return errors.Join(fmt.Errorf("orders has %+v, the outbox %+v, billing %+v", held, sent, billing), heldErr, sentErr, billingErr)
		}
		return nil
	})
}

// audit returns the audit log, the oldest entry first, each as "who action".
func (s *pharmacy) audit() (all []string) {
	for e, err := range s.store.Audit(s.Context(), yekbar.AuditFilter{}) {
		must.Succeed(s, err)
		all = append([]string{e.By.Name + " " + e.Action}, all...)
	}
	return all
}
