package effects_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// onEachStore runs a test with sqlstore on each driver, and with pgxstore.
func onEachStore(t *testing.T, test func(*testing.T, *site)) {
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		test(t, newSite(t, d, service{}))
		if d.Name == "pgx" {
			t.Run("pgxstore", func(t *testing.T) { test(t, newSite(t, d, service{PGX: true})) })
		}
	})
}

// A key that comes again after it was pruned gets its own charge and its own message.
func TestAPrunedKeyIsChargedAgain(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		bank := s.startBank(func(bankCall) bool { return true })
		p := s.start(nil, effect.Config{})
		box, boxErr := outbox.New(p.store, outbox.Config{})
		messages := map[string]bool{}
		shop, err := httpkey.New("shop", p.store, func(_ http.ResponseWriter, r *http.Request, tx tx) error {
			card, err := io.ReadAll(r.Body)
			m := &yekbar.Message{Topic: "orders"}
			err = errors.Join(err, box.Add(r.Context(), tx, m), p.charges.Plan(r.Context(), tx, &yekbar.Message{Payload: card}))
			messages[m.ID] = true
			return err
		}, httpkey.Config{Caller: httpkey.Anyone})
		if err = errors.Join(boxErr, err); err != nil {
			t.Fatal(err)
		}
		retention := whole.Backend(p.store)
		for _, card := range []string{"card 1", "card 1", "card 2"} {
			_, err := retention.Watermark(t.Context(), "shop", time.Minute)
			r, w := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(card)), httptest.NewRecorder()
			r.Header.Set("Idempotency-Key", "k")
			shop.ServeHTTP(w, r)
			if w.Code != http.StatusOK {
				t.Fatalf("the answer is %d %s", w.Code, w.Body)
			}
			p.settle()
			for range 3 {
				s.later(5 * time.Minute)
				_, markErr := retention.Watermark(t.Context(), "shop", time.Minute)
				_, _, pruneErr := retention.Prune(t.Context(), "shop", 10)
				err = errors.Join(err, markErr, pruneErr)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		keys := map[string]bool{}
		for _, c := range bank.all() {
			keys[c.key] = true
		}
		if len(keys) != 3 || len(messages) != 3 {
			t.Errorf("three orders have made %d charges and %d messages", len(keys), len(messages))
		}
	})
}
