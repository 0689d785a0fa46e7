package webhook

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// hasty is the wrong twin: it acknowledges messages as soon as it receives them.
type hasty struct{ broker.Source }

func (hasty) Unwrap() any { return nil }

func (h hasty) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	ds, err := h.Source.Receive(ctx, limit)
	for _, d := range ds {
		if err := d.Ack(ctx); err != nil {
			return nil, err
		}
	}
	return ds, err
}

// A request is answered 2xx only after COMMIT. The wrong twin shows that the test
// notices an earlier answer.
func TestAnsweredAfterCommit(t *testing.T) {
	t.Parallel()
	for name, wrong := range map[string]bool{"right": false, "wrong twin": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if early := answeredEarly(t, wrong); early != wrong {
				t.Errorf("answered before COMMIT: %v, want %v", early, wrong)
			}
		})
	}
}

// answeredEarly reports whether a request is answered while its handler runs.
func answeredEarly(t *testing.T, wrong bool) (early bool) {
	t.Helper()
	pool, err := pgxstore.Open(t.Context(), servers.PostgreSQL(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{})
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := pool.Exec(t.Context(), `CREATE TABLE paid (id text NOT NULL)`); err != nil {
		t.Fatal(err)
	}
	effects := func() (n int) {
		if err := pool.QueryRow(t.Context(), `SELECT count(*) FROM paid`).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	// The secret of the specification's example.
	secrets := []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}
	source, err := webhook.New(webhook.Config{Topic: "payments", Secrets: secrets, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	began, release := make(chan struct{}), make(chan struct{})
	consumer, err := yekbar.NewConsumer("till", store, func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		_, err := tx.Exec(ctx, `INSERT INTO paid VALUES ($1)`, m.ID)
		close(began)
		<-release
		return err
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var receiving broker.Source = source
	if wrong {
		receiving = hasty{source}
	}
	w, err := worker.New(receiving, consumer, worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(source)
	defer server.Close()
	sender, err := webhook.NewPublisher(webhook.PublisherConfig{URL: server.URL, Secrets: secrets})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ran, answered := make(chan error, 1), make(chan error, 1)
	go func() { ran <- w.Run(ctx) }()
	go func() { // a request that comes before the worker receives is refused, so it is repeated
		for tries := 1; ; tries++ {
			err := sender.Publish(context.Background(), []*yekbar.Message{{ID: "evt_1", Topic: "payments", Payload: []byte("{}")}})
			select {
			case <-began:
			case <-time.After(100 * time.Millisecond):
				if err != nil && tries < 300 {
					continue
				}
			}
			answered <- err
			return
		}
	}()
	select {
	case <-began:
	case <-time.After(time.Minute):
		t.Fatalf("the handler has not begun; the sender: %v", <-answered)
	}
	if n := effects(); n != 0 {
		t.Errorf("%d effects before COMMIT", n)
	}
	select {
	case err := <-answered:
		early = err == nil
		answered <- err
	case <-time.After(300 * time.Millisecond):
	}
	close(release)
	if err := <-answered; err != nil {
		t.Error(err)
	}
	if n := effects(); n != 1 && !early {
		t.Errorf("the request is answered, and %d effects are committed; want 1", n)
	}
	cancel()
	end, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	if err := errors.Join(<-ran, source.Close(end), sender.Close(end)); err != nil {
		t.Error(err)
	}
	return early
}
