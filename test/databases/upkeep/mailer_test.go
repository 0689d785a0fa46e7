package upkeep_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/recovery"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
)

// A mailer is an effect that sends e-mails, and a relay that publishes receipts. Each of them can
// run alone, and neither asks a broker about the past.
type mailer struct {
	*site
	mails atomic.Int64
}

// A sender is a running worker or relay.
type sender interface {
	Run(context.Context) error
	Health() error
}

type mailerParts struct {
	plan   func(id string) error // an e-mail and a receipt
	worker *worker.Worker
	relay  *outbox.Relay
}

// parts returns the parts of a new process.
func (m *mailer) parts() mailerParts {
	st := m.open()
	if st, ok := st.(*pgxstore.Store); ok {
		return partsOf(m, st)
	}
	return partsOf(m, st.(*sqlstore.Store))
}

func partsOf[Tx any](m *mailer, st yekbar.Store[Tx]) mailerParts {
	quiet := slog.New(slog.DiscardHandler)
	send := func(context.Context, *effect.Call) ([]byte, error) {
		m.mails.Add(1)
		return nil, nil
	}
	mail := must.Get(effect.New("mail", st, send, nil, effect.Config{}))
	box := must.Get(outbox.New(st, outbox.Config{Source: "shop"}))

	plan := func(id string) error {
		return st.InTx(m.Context(), func(ctx context.Context, tx Tx) error {
			if err := mail.Plan(ctx, tx, &yekbar.Message{ID: id}); err != nil {
				return err
			}
			return box.Add(ctx, tx, &yekbar.Message{ID: id, Topic: "receipts"})
		})
	}
	return mailerParts{
		plan:   plan,
		worker: must.Get(mail.Worker(worker.Config{Logger: quiet})),
		relay:  must.Get(outbox.NewRelay(st, m.broker.Publisher(), outbox.RelayConfig{Lease: 3 * time.Second, Logger: quiet})),
	}
}

// withTenWaiting migrates, and leaves ten e-mails and ten receipts waiting. No worker has run.
func withTenWaiting(s *site) *mailer {
	s.migrate()
	m := &mailer{site: s}
	m.planTen()
	return m
}

func (m *mailer) planTen() {
	plan := m.parts().plan
	for i := range 10 {
		must.Succeed(m, plan(fmt.Sprint("order-", i)))
	}
}

// run starts a worker and a relay, each with its own pool.
func (m *mailer) run() (senders []sender, stop func()) {
	w := m.parts().worker
	relay := m.parts().relay
	senders = []sender{w, relay}

	var stops []func()
	for _, s := range senders {
		stops = append(stops, wait.Start(m.Context(), func(ctx context.Context) {
			if err := s.Run(ctx); err != nil {
				m.Errorf("%T has ended with %v", s, err)
			}
		}))
	}
	stop = func() {
		for _, stop := range stops {
			stop()
		}
	}
	m.Cleanup(stop)

	await.True(m, time.Minute, "both have started", func() bool { return isClosed(w.Prepared()) && isClosed(relay.Prepared()) })
	return senders, stop
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (m *mailer) sent() (mails, receipts int) {
	return int(m.mails.Load()), len(m.broker.Messages("receipts"))
}

func (m *mailer) wantNothingSent() {
	m.Helper()
	if mails, receipts := m.sent(); mails+receipts > 0 {
		m.Fatalf("%d e-mails and %d receipts were sent", mails, receipts)
	}
}

// wantStopped waits until the Health of each sender has a text, and wants nothing to be sent.
func (m *mailer) wantStopped(senders []sender, text string) {
	m.Helper()
	for _, s := range senders {
		await.True(m, time.Minute, fmt.Sprintf("the Health of %T says %q", s, text), func() bool {
			m.wantNothingSent()
			return strings.Contains(fmt.Sprint(s.Health()), text)
		})
	}
}

// wantPaused starts a worker and a relay, and wants both to be paused in a copy.
func (m *mailer) wantPaused() {
	m.Helper()
	senders, stop := m.run()
	m.wantStopped(senders, recovery.CopyMend)
	stop()
	m.wantNothingSent()
}

// wantTenSent waits until nothing waits any more, and the senders are healthy.
func (m *mailer) wantTenSent(senders []sender) {
	m.Helper()
	await.True(m, time.Minute, "all is sent", func() bool {
		return m.value("SELECT (SELECT COUNT(*) FROM {held_messages}) + (SELECT COUNT(*) FROM {outbox_messages})") == "0"
	})
	for _, s := range senders {
		await.Success(m, s.Health)
	}
	if mails, receipts := m.sent(); mails != 10 || receipts != 10 {
		m.Errorf("%d e-mails and %d receipts were sent, want 10 of each", mails, receipts)
	}
}

// wantNoPause starts a worker and a relay, and wants them to send all that waits.
func (m *mailer) wantNoPause() {
	m.Helper()
	if found := m.complaints(m.open(), recovery.CopyCause); found != nil {
		m.Fatalf("doctor says %q", found)
	}
	senders, stop := m.run()
	m.wantTenSent(senders)
	stop()
}

func (s *site) setPauseAll(paused bool) {
	plan := must.Get(must.Get(operate.New(s.open())).PlanPauseAll(s.Context(), paused))
	must.Get(plan.Apply(s.Context(), yekbar.Actor{Name: "ada", Reason: "a test"}))
}
