package effects_test

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
)

// Each message has a process of its own, so only the database can tell who has used an ID.
func TestASecondTillIsRefusedByAnotherProcess(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		for _, step := range []struct {
			consumer, till string
			refused        bool
		}{{"sales", "east", false}, {"sales", "west", true}, {"audit", "east", false}} {
			p := s.start(nil, effect.Config{})
			consumer := must.Get(yekbar.NewConsumer(step.consumer, p.store, func(ctx context.Context, tx tx, m *yekbar.Message) error {
				return p.charges.Plan(ctx, tx, &yekbar.Message{ID: m.ID})
			}, yekbar.Config{}))

			_, err := consumer.Process(t.Context(), &yekbar.Message{Source: step.till, ID: "7"})
			if (err != nil) != step.refused || yekbar.IsPermanent(err) != step.refused {
				t.Errorf("%+v: got the error %v", step, err)
			}
		}
	})
}

func TestAnOutboxIDIsFreeAfterARollbackToASavepoint(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		p := s.start(nil, effect.Config{})
		box := must.Get(outbox.New(p.store, outbox.Config{}))
		must.Succeed(t, p.inTx(func(ctx context.Context, tx tx) error {
			return cmp.Or(
				tx.exec(ctx, "SAVEPOINT try"),
				box.Add(ctx, tx, &yekbar.Message{ID: "r-1", Topic: "orders", Type: "accepted"}),
				tx.exec(ctx, "ROLLBACK TO SAVEPOINT try"),
				box.Add(ctx, tx, &yekbar.Message{ID: "r-1", Topic: "orders", Type: "rejected"}),
			)
		}))
	})
}

// The request also plans a charge, whose ID is derived from the key.
func TestAWidenedRouteChargesOnce(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, s *site) {
		release := func(pattern string) http.Handler {
			p, mux := s.start(nil, effect.Config{}), http.NewServeMux()
			mux.Handle(pattern, must.Get(httpkey.New("shop", p.store, func(w http.ResponseWriter, r *http.Request, tx tx) error {
				_, err := io.WriteString(w, pattern)
				return cmp.Or(err, p.charges.Plan(r.Context(), tx, &yekbar.Message{}))
			}, httpkey.Config{Caller: httpkey.Anyone, NoMinutes: true})))
			return mux
		}
		const narrow, wide = "POST /orders/{id}", "POST /orders/{path...}"
		releases := map[string]http.Handler{narrow: release(narrow), wide: release(wide)}

		for _, step := range []struct{ to, key, answeredBy string }{
			{narrow, "a", narrow}, {wide, "a", narrow}, {wide, "b", wide}, {narrow, "b", wide}, {wide, "b", wide},
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders/7", http.NoBody)
			r.Header.Set("Idempotency-Key", step.key)
			releases[step.to].ServeHTTP(w, r)
			if w.Body.String() != step.answeredBy {
				t.Errorf("%+v: the answer is %d %s", step, w.Code, w.Body)
			}
		}
	})
}
