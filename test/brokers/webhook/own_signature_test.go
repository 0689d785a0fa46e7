package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokerpage"
	"github.com/yekbar-go/yekbar/webhook"
)

// fromSlack checks the signature of Slack's Events API, and then passes the request to source.
// docs/brokers/webhooks.md tells its readers to copy this function.
func fromSlack(secret string, source http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20))
		if err != nil {
			http.Error(w, "the body can't be read", http.StatusBadRequest)
			return
		}

		timestamp := r.Header.Get("X-Slack-Request-Timestamp")
		seconds, err := strconv.ParseInt(timestamp, 10, 64)
		recent := err == nil && time.Since(time.Unix(seconds, 0)).Abs() < 5*time.Minute

		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte("v0:" + timestamp + ":" + string(body)))
		want := "v0=" + hex.EncodeToString(mac.Sum(nil))
		signed := secret != "" && hmac.Equal([]byte(r.Header.Get("X-Slack-Signature")), []byte(want))
		if !recent || !signed {
			http.Error(w, "not authenticated", http.StatusUnauthorized)
			return
		}

		// Slack tests a new URL with a challenge, which is no message.
		var event struct{ Type, Challenge string }
		if json.Unmarshal(body, &event) == nil && event.Type == "url_verification" {
			_, _ = io.WriteString(w, event.Challenge)
			return
		}

		r.Body = io.NopCloser(bytes.NewReader(body))
		source.ServeHTTP(w, r)
	}
}

// handleEvent takes two units, as an order of package brokerpage does.
func handleEvent(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
	_, err := tx.Exec(ctx, `UPDATE stock SET units = units - 2`)
	return err
}

const slackSecret = "an example, not a real secret"

func TestTheManualsOwnSignature(t *testing.T) {
	t.Parallel()
	s := brokerpage.NewService(t)
	app, mux, secret := s.App, http.NewServeMux(), slackSecret

	source, err := webhook.New(webhook.Config{
		Topic:     "slack",
		Unsigned:  "fromSlack checks the signature",
		QueueWait: 300 * time.Millisecond, // Slack waits only 3 seconds for the answer
		Wait:      2500 * time.Millisecond,
	})
	app.Check(err)
	mux.Handle("/hooks/slack", fromSlack(secret, source))

	config := yekbar.Config{ID: yekbar.FromJSON("event_id").ID, Timeout: 1500 * time.Millisecond}
	app.Consume("slack", source, handleEvent, config)

	server := httptest.NewServer(mux)
	defer server.Close()
	stop := s.Start()
	defer stop()

	// Like Slack, the test repeats a request until it is accepted. The second copy is signed anew.
	const event = `{"type": "event_callback", "event_id": "Ev1", "event": {"type": "app_mention"}}`
	for _, age := range []time.Duration{time.Minute, 0} {
		await.True(t, 2*time.Minute, "the event is accepted", func() bool {
			request := slackRequest(server.URL+"/hooks/slack", secret, age, event)
			response := must.Get(server.Client().Do(request))
			must.Succeed(t, response.Body.Close())
			return response.StatusCode == http.StatusNoContent
		})
	}
	s.AwaitOnce(1)
}

func TestTheManualsOwnSignatureKeepsOtherRequestsOut(t *testing.T) {
	t.Parallel()
	const url, event = "http://127.0.0.1/hooks/slack", `{"event_id": "Ev1"}`

	changed := slackRequest(url, slackSecret, 0, event)
	changed.Body = io.NopCloser(strings.NewReader(`{"event_id": "Ev2"}`))

	unsigned := slackRequest(url, slackSecret, 0, event)
	unsigned.Header.Del("X-Slack-Signature")

	renewed := slackRequest(url, slackSecret, time.Hour, event)
	renewed.Header.Set("X-Slack-Request-Timestamp", fmt.Sprint(time.Now().Unix()))

	const refusal, challenge = "not authenticated\n", `{"type": "url_verification", "challenge": "c-1"}`
	for _, c := range []struct {
		name, secret string
		request      *http.Request
		status       int
		answer       string
	}{
		{"another secret", slackSecret, slackRequest(url, "wrong", 0, event), 401, refusal},
		{"no signature", slackSecret, unsigned, 401, refusal},
		{"a changed body", slackSecret, changed, 401, refusal},
		{"an old signature", slackSecret, slackRequest(url, slackSecret, 6*time.Minute, event), 401, refusal},
		{"an old signature with a new time", slackSecret, renewed, 401, refusal},
		{"a signature from the future", slackSecret, slackRequest(url, slackSecret, -time.Hour, event), 401, refusal},
		{"a receiver whose secret is not set", "", slackRequest(url, "", 0, event), 401, refusal},
		{"a challenge", slackSecret, slackRequest(url, slackSecret, 0, challenge), 200, "c-1"},
	} {
		source := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			t.Errorf("%s: the request has reached the source", c.name)
		})

		answer := httptest.NewRecorder()
		fromSlack(c.secret, source).ServeHTTP(answer, c.request)
		if answer.Code != c.status || answer.Body.String() != c.answer {
			t.Errorf("%s: the answer is %d %q, want %d %q", c.name, answer.Code, answer.Body, c.status, c.answer)
		}
	}
}

// slackRequest returns a request that was signed some time ago, as
// https://api.slack.com/authentication/verifying-requests-from-slack describes.
func slackRequest(url, secret string, age time.Duration, body string) *http.Request {
	signedAt := time.Now().Add(-age).Unix()
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(fmt.Appendf(nil, "v0:%d:%s", signedAt, body))

	r := must.Get(http.NewRequest(http.MethodPost, url, strings.NewReader(body)))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("X-Slack-Request-Timestamp", fmt.Sprint(signedAt))
	r.Header.Set("X-Slack-Signature", fmt.Sprintf("v0=%x", mac.Sum(nil)))
	return r
}
