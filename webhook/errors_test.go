package webhook_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/webhook"
)

// A receiver answers requests without a network.
type receiver func(*http.Request) (status int, retryAfter string)

func (f receiver) RoundTrip(r *http.Request) (*http.Response, error) {
	status, again := f(r)
	a := &http.Response{StatusCode: status, Header: http.Header{}, Body: http.NoBody, Request: r}
	if again != "" {
		a.Header.Set("Retry-After", again)
	}
	return a, nil
}

// A status has one of four meanings for a relay: the message is published ("done"),
// it is tried again without counting an attempt ("waits"), an attempt counts
// ("counts"), or the message is dead at once ("dies").
func TestMeaningOfEachStatus(t *testing.T) {
	t.Parallel()
	var status int
	var again string
	p := publisher(t, webhook.PublisherConfig{URL: "http://receiver.test/", Secrets: []string{secret},
		Transport: receiver(func(*http.Request) (int, string) { return status, again })})
	publish := func() (meaning string, err error) {
		var part *broker.PublishError
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: "m", Topic: "orders"}}); err == nil {
			return "done", nil
		} else if !errors.As(err, &part) {
			t.Fatal(err)
		}
		err = part.Failed[0]
		switch waits, final := errors.Is(err, broker.ErrOutage), yekbar.IsPermanent(err) || errors.Is(err, broker.ErrTooLarge); {
		case waits && final:
			return "waits and dies", err
		case waits:
			return "waits", err
		case final:
			return "dies", err
		}
		return "counts", err
	}
	others := map[int]string{401: "waits", 407: "waits", 408: "waits", 413: "dies", 425: "waits", 429: "waits", 431: "dies",
		502: "waits", 503: "waits", 504: "waits", 511: "waits", 521: "waits", 522: "waits", 523: "waits", 524: "waits", 525: "waits", 526: "waits", 530: "waits"}
	for status = 200; status < 600; status++ {
		want := others[status]
		switch {
		case status < 300:
			want = "done"
		case status < 400:
			want = "waits"
		case want == "":
			want = "counts"
		}
		got, err := publish()
		if got != want {
			t.Errorf("%d: %s, want %s: %v", status, got, want, err)
		}
		if err != nil && !strings.Contains(err.Error(), fmt.Sprint(" ", status)) {
			t.Errorf("%d: the error is %q", status, err)
		}
		if unroutable := status == 404 || status == 405 || status == 410; errors.Is(err, broker.ErrUnroutable) != unroutable {
			t.Errorf("%d: the error is %v", status, err)
		}
	}
	// 409 with Retry-After means that another copy is being handled. Any other 409
	// counts an attempt.
	status, again = http.StatusConflict, "5"
	if got, err := publish(); got != "waits" {
		t.Errorf("409 with Retry-After %s: %v", got, err)
	}
}

// A receiver refuses all messages for some time, for example because its secret was
// changed. The outbox must not lose any of them.
func TestOutboxSurvivesTemporaryRefusals(t *testing.T) {
	t.Parallel()
	for status, lasts := range map[int]time.Duration{http.StatusUnauthorized: 5 * time.Hour, http.StatusBadRequest: 25 * time.Minute, http.StatusUnprocessableEntity: 25 * time.Minute} {
		t.Run(fmt.Sprint(status, " for ", lasts), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { relayThroughRefusals(t, status, lasts) })
		})
	}
}

// The Backoff in the documentation of Publisher lasts as long as the schedule that
// Standard Webhooks recommends.
func TestDocumentedBackoffLastsThreeDays(t *testing.T) {
	t.Parallel()
	b := yekbar.Backoff{Min: 10 * time.Second, Max: 24 * time.Hour}
	for range 100 {
		lasts := time.Duration(0)
		for failures := 1; failures < 20; failures++ { // outbox.RelayConfig.MaxAttempts is 20 by default
			lasts += b.Pause(failures)
		}
		if want := 75*time.Hour + 35*time.Minute; lasts < want {
			t.Fatalf("the last attempt is after %v, want %v", lasts, want)
		}
	}
}

func relayThroughRefusals(t *testing.T, status int, lasts time.Duration) {
	t.Helper()
	began := time.Now()
	p := publisher(t, webhook.PublisherConfig{URL: "http://receiver.test/", Secrets: []string{secret}, Transport: receiver(func(*http.Request) (int, string) {
		if time.Since(began) < lasts {
			return status, ""
		}
		return http.StatusNoContent, ""
	})})
	store := memtest.New()
	box, err := outbox.New(store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	tx, err := store.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := box.Add(t.Context(), tx, &yekbar.Message{Topic: "orders", OrderingKey: "k", Payload: []byte("{}")}); err != nil {
			t.Fatal(err)
		}
	}
	if err := tx.Commit(t.Context()); err != nil {
		t.Fatal(err)
	}
	relay, err := outbox.NewRelay(store, p, outbox.RelayConfig{PollMin: 10 * time.Second, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	time.Sleep(lasts + 10*time.Minute) //nolint:forbidigo // the clock is testing/synctest's
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if s, err := store.OutboxQueue().Stats(t.Context()); err != nil || s.Dead+s.Waiting+s.Scheduled > 0 {
		t.Errorf("%+v are left, %v", s, err)
	}
}
