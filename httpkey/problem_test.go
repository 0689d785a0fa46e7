package httpkey_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A failingStore fails each attempt.
type failingStore struct {
	*memtest.Store
	err error
}

func (s failingStore) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, *memstore.Tx, []int) error) ([]yekbar.Claimed, error) {
	return s.Store.Attempt(ctx, claims, func(ctx context.Context, tx *memstore.Tx, fresh []int) error {
		return errors.Join(fn(ctx, tx, fresh), s.err)
	})
}

// Hold fails too, as in an outage.
func (failingStore) Hold(context.Context, *yekbar.HeldMessage, yekbar.Version) (bool, error) {
	return false, yekbar.ErrUnavailable
}

// wantProblem checks the type of a problem, and the row that the manual has for it.
func wantProblem(t *testing.T, body, name, effect string) {
	t.Helper()
	var p struct {
		Type   string
		Status int
	}
	if err := json.Unmarshal([]byte(body), &p); err != nil || !strings.HasSuffix(p.Type, "/docs/http-idempotency.md#"+name) {
		t.Errorf("the answer is %s, want the type %s", body, name)
	}
	manual, err := os.ReadFile("../docs/http-idempotency.md")
	if row := fmt.Sprintf("| %d | `%s` | %s |", p.Status, name, effect); err != nil || !strings.Contains(string(manual), row) {
		t.Errorf("the manual has no row %s", row)
	}
}

func TestTheTypeOfAProblemSaysWhatWasChanged(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err          error
		name, effect string
	}{
		{errors.New("a fault"), "rolled-back", "nothing"},
		{yekbar.ErrUnavailable, "unavailable", "nothing"},
		{yekbar.ErrInFlight, "still-running", "unknown"},
		{yekbar.ErrCommitUnknown, "commit-unknown", "unknown"},
		{&yekbar.BoundaryError{What: "COMMIT", Escaped: true}, "partly-committed", "unknown"},
	} {
		h, err := httpkey.New("shop", failingStore{memtest.New(), c.err}, func(http.ResponseWriter, *http.Request, *memstore.Tx) error { return nil },
			httpkey.Config{Caller: httpkey.Anyone, Optional: true, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil))
		wantProblem(t, w.Body.String(), c.name, c.effect)
	}
	s, k := newShop(t, httpkey.Config{MaxBody: 1}), storedByTheRelease[0]
	s.storeKey(k.messageID, k.fingerprint, "7\r\n\r\n")
	wantProblem(t, s.post(k.path, "x", "User: "+k.caller, "Idempotency-Key: k").body, "answer-unreadable", "everything")
	wantProblem(t, s.post(k.path, "y", "User: "+k.caller, "Idempotency-Key: k").body, "key-reused", "nothing")
	wantProblem(t, s.post("/orders", "x").body, "no-key", "nothing")
	wantProblem(t, s.order("é", "x").body, "bad-key", "nothing")
	wantProblem(t, s.order("k", "xx").body, "body-too-large", "nothing")
	wantProblem(t, s.post("/orders", "x", "User: ").body, "no-caller", "nothing")
}

func TestARepeatWhoseAnswerWasErasedSaysSo(t *testing.T) {
	t.Parallel()
	s, k := newShop(t, httpkey.Config{}), storedByTheRelease[0]
	s.storeKey(k.messageID, k.fingerprint, messageids.Erased)
	wantProblem(t, s.post(k.path, "x", "User: "+k.caller, "Idempotency-Key: k").body, "answer-erased", "everything")
}

// RFC 9110, 15.5.2 requires the header.
func TestA401SaysHowToAuthenticate(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ configured, ofMiddleware, want string }{
		{"", "", `Bearer realm="api"`},
		{`Basic realm="shop"`, "", `Basic realm="shop"`},
		{"", "Negotiate", "Negotiate"},
	} {
		s := newShop(t, httpkey.Config{Challenge: c.configured})
		next := s.server.Config.Handler
		s.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if c.ofMiddleware != "" {
				w.Header().Set("WWW-Authenticate", c.ofMiddleware)
			}
			next.ServeHTTP(w, r)
		})
		got := s.post("/orders", "x", "Idempotency-Key: k", "User: ")
		if challenge := strings.Join(got.header.Values("WWW-Authenticate"), ", "); challenge != c.want {
			t.Errorf("the challenge is %q, want %q", challenge, c.want)
		}
	}
}
