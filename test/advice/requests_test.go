package advice

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

func TestAdviceAboutRequests(t *testing.T) {
	byUser := httpkey.Config{Caller: func(*http.Request) string { return "ada" }}
	calledBy := func(caller func(*http.Request) string) func(*site) {
		return steps(deploying(withAPI("checkout", httpkey.Config{Caller: caller})), postOrder)
	}
	mended := steps(deploying(withAPI("checkout", byUser)), postOrder, repeatRequest)
	mendedAndRepeated := steps(func(s *site) { s.deploy(withAPI("checkout", byUser)) }, repeatRequest, repeatRequest)
	pruningWith := func(prune func(context.Context, int) (int, bool, error)) func(*site) {
		return func(s *site) {
			s.down.Store(true)
			r := withAPI("checkout", byUser)
			r.store = func(inner *memtest.Store) yekbar.Store[tx] { return pruningStore{inner, s, prune} }
			s.deploy(r)
		}
	}

	follow(t, []row{
		{
			name:  "no Caller",
			says:  "Config.Caller is nil",
			in:    refusal,
			cause: deploying(withAPI("checkout", httpkey.Config{})),
			ways:  ways{"return the user": mended, "Anyone": steps(calledBy(httpkey.Anyone), repeatRequest)},
		},
		{
			name:  "the caller is a connection",
			says:  "Caller returns the client's address and port",
			in:    logs,
			cause: calledBy(func(r *http.Request) string { return r.RemoteAddr }),
			ways:  ways{"return the user": mendedAndRepeated},
		},
		{
			name:  "the caller is a token",
			says:  "Caller returns the client's JSON Web Token",
			in:    logs,
			cause: calledBy(func(*http.Request) string { return "Bearer eyJ.e30.c2ln" }),
			ways:  ways{"return the user": mendedAndRepeated},
		},
		{
			name:  "the caller is nil",
			says:  "Caller prints a value that is nil",
			in:    logs,
			cause: calledBy(func(r *http.Request) string { return fmt.Sprint(r.Context().Value("user")) }),
			ways:  ways{"return the user": mendedAndRepeated},
		},
		{
			name:  "the name of a consumer",
			says:  "which would use and delete each other's claims",
			in:    refusal,
			cause: steps(deploying(release{}), deploying(withAPI("stock", byUser))),
			ways:  ways{"another name": mended},
		},
		{
			name: "the name of another service's consumer",
			says: "an HTTP handler has the name of a consumer or an effect with a shorter Retention",
			in:   lasting,
			cause: func(s *site) {
				s.deploy(mailer("mails"))
				s.start(withAPI("mail", httpkey.Config{Caller: byUser.Caller, Retention: yekbar.KeepForever}))
				s.pass(time.Minute)
			},
			ways: ways{"raise its Retention": func(s *site) {
				second := s.pods[1]
				s.stop(s.pods[0])
				r := mailer("mails")
				r.config.Retention = yekbar.KeepForever
				s.start(r)
				second.takeLog()
			}},
		},
		{
			name:  "old keys can't be deleted",
			says:  "old idempotency keys can't be deleted",
			in:    lasting,
			cause: pruningWith(func(context.Context, int) (int, bool, error) { return 0, false, errDown }),
			ways:  ways{"repair the error": repairOtherSystem},
		},
		{
			name: "they are deleted too slowly",
			says: "deleting old idempotency keys doesn't keep up",
			in:   lasting,
			cause: steps(pruningWith(func(ctx context.Context, limit int) (int, bool, error) {
				wait.For(ctx, time.Second)
				return limit, true, nil
			}), waiting(63*time.Minute)),
			ways: ways{"more capacity": steps(repairOtherSystem, waiting(10*time.Minute))},
		},
	})
}

// withAPI returns a release that also takes orders by HTTP. A request's key is its order.
func withAPI(name string, c httpkey.Config) release {
	return release{more: func(p *pod) {
		p.api = p.app.Keyed(name, func(_ http.ResponseWriter, r *http.Request, tx tx) error {
			return p.book(r.Context(), tx, &yekbar.Message{ID: r.Header.Get("Idempotency-Key")})
		}, c)
	}}
}

func postOrder(s *site) {
	s.orders++
	repeatRequest(s)
}

func repeatRequest(s *site) {
	r := httptest.NewRequestWithContext(s.Context(), http.MethodPost, "/orders", nil)
	r.Header.Set("Idempotency-Key", strconv.Itoa(s.orders))
	s.pods[0].api.ServeHTTP(httptest.NewRecorder(), r)
	s.pass(moment)
}

// A pruningStore has trouble with old keys until the site is repaired.
type pruningStore struct {
	*memtest.Store
	site     *site
	troubled func(ctx context.Context, limit int) (deleted int, more bool, err error)
}

func (p pruningStore) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	if consumer == "checkout" && p.site.down.Load() {
		return p.troubled(ctx, limit)
	}
	return p.Store.Prune(ctx, consumer, limit)
}
