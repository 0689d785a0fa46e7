package pubsub

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/api/idtoken"
	"google.golang.org/api/option"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

const audience, account = "https://shop.example/orders", "push@shop.example"

var encode = base64.RawURLEncoding.EncodeToString

// A sender makes the requests of a push subscription, which pstest doesn't send.
type sender struct{ key *rsa.PrivateKey }

// RoundTrip gives the validator the public key, without a connection.
func (s sender) RoundTrip(*http.Request) (*http.Response, error) {
	keys := `{"keys":[{"kid":"1","e":"AQAB","n":"` + encode(s.key.N.Bytes()) + `"}]}`
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(keys))}, nil
}

func (s sender) post(ctx context.Context, to *Endpoint, body string, otherClaims map[string]any) int {
	claims := map[string]any{"iss": "https://accounts.google.com", "aud": audience, "exp": time.Now().Unix() + 600, "email": account, "email_verified": true}
	maps.Copy(claims, otherClaims)
	token := encode([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + encode(must.Get(json.Marshal(claims)))
	sum := sha256.Sum256([]byte(token))
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token+"."+encode(must.Get(rsa.SignPKCS1v15(nil, s.key, crypto.SHA256, sum[:]))))
	to.ServeHTTP(w, r)
	return w.Code
}

func request(id, payload string) string {
	return fmt.Sprintf(`{"subscription":"projects/shop/subscriptions/inventory","deliveryAttempt":1,"message":{"attributes":{"ce-id":%q},"data":%q,"messageId":"7","publishTime":%q}}`,
		id, base64.StdEncoding.EncodeToString([]byte(payload)), time.Now().Format(time.RFC3339))
}

func openEndpoint(t *testing.T) (sender, *Endpoint) {
	f := startFake(t, &pubsubpb.Subscription{AckDeadlineSeconds: 60, PushConfig: &pubsubpb.PushConfig{
		PushEndpoint:         "http://127.0.0.1/unused",
		AuthenticationMethod: &pubsubpb.PushConfig_OidcToken_{OidcToken: &pubsubpb.PushConfig_OidcToken{ServiceAccountEmail: account, Audience: audience}},
	}})
	s := sender{must.Get(rsa.GenerateKey(rand.Reader, 2048))}
	tokens := must.Get(idtoken.NewValidator(t.Context(), option.WithHTTPClient(&http.Client{Transport: s})))
	return s, must.Get(Push(t.Context(), f.client, "inventory", tokens))
}

func wantStatus(t *testing.T, name string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got the status %d, want %d", name, got, want)
	}
}

func TestWrongRequestsAreRefused(t *testing.T) {
	s, e := openEndpoint(t)
	must.Get(0, e.Close(t.Context()))
	ctx, body := t.Context(), request("1", "")
	wantStatus(t, "a right request, after Close", s.post(ctx, e, body, nil), 503)
	for claim, value := range map[string]any{"iss": "other", "email": "other@shop.example", "email_verified": false, "aud": "other", "exp": 1} {
		wantStatus(t, claim, s.post(ctx, e, body, map[string]any{claim: value}), 401)
	}
	wantStatus(t, "another key", sender{must.Get(rsa.GenerateKey(rand.Reader, 2048))}.post(ctx, e, body, nil), 401)
	wantStatus(t, "another subscription", s.post(ctx, e, strings.Replace(body, "inventory", "billing", 1), nil), 400)
	wantStatus(t, "half a body", s.post(ctx, e, body[:20], nil), 400)
	if _, err := Push(ctx, startFake(t, &pubsubpb.Subscription{AckDeadlineSeconds: 10}).client, "inventory", e.tokens); err == nil {
		t.Error("a subscription without authentication was accepted")
	}
}

func TestEndpointUnderFaults(t *testing.T) {
	s, e := openEndpoint(t)
	synctest.Test(t, func(t *testing.T) {
		store, mendedAt := memstore.New(), time.Now().Add(time.Minute)
		consumer := must.Get(yekbar.NewConsumer("inventory", store, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
			<-time.After(3 * time.Second)
			if string(m.Payload) == "fails" && time.Now().Before(mendedAt) {
				return errors.New("not now")
			}
			before, _ := store.Get(m.ID)
			return errors.Join(ctx.Err(), tx.Put(m.ID, append(before, 'x')))
		}, yekbar.Config{}))
		during := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		run := func(d time.Duration) <-chan error {
			e.Source = must.Get(push.New(config(e.settings))) // in virtual time
			w, ended := must.Get(worker.New(e, consumer, worker.Config{Grace: time.Second})), make(chan error)
			go func() { ended <- w.Run(during(d)) }()
			return ended
		}

		ended := run(time.Second)
		wantStatus(t, "a shutdown", s.post(t.Context(), e, request("shutdown", "shutdown"), nil), 503)
		must.Get(0, <-ended)
		ended = run(10 * time.Minute)
		wantStatus(t, "a cut connection", s.post(during(time.Second), e, request("cut", "cut"), nil), 503)
		ids := []string{"fails", "shutdown", "cut"}
		for _, id := range ids {
			for _, payload := range []string{id, id, "a conflict of " + id} {
				wantStatus(t, payload, s.post(t.Context(), e, request(id, payload), nil), 204)
			}
		}
		must.Get(0, <-ended)
		for _, id := range ids {
			if times, _ := store.Get(id); len(times) != 1 {
				t.Errorf("%s was applied %d times", id, len(times))
			}
		}
	})
}
