package httpkey_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage/settings"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A fleet is the releases of one service, over one database.
type fleet struct {
	*testing.T
	store  *memtest.Store
	orders int
}

func inFleet(t *testing.T, test func(f *fleet)) {
	synctest.Test(t, func(t *testing.T) { test(&fleet{T: t, store: memtest.New()}) })
}

// A listlessStore makes a handler like those of releases that keep no list of routes.
type listlessStore struct{ *memtest.Store }

func (listlessStore) ReadSettings(context.Context) (map[string]settings.Settings, time.Time, error) {
	return nil, time.Now(), nil
}

func (listlessStore) ChangeSettings(_ context.Context, _ string, change settings.ChangeFunc) error {
	change(&settings.Settings{}, time.Now())
	return nil
}

func (f *fleet) release(patterns ...string) *http.ServeMux {
	return f.releaseOver(f.store, patterns...)
}

func (f *fleet) releaseOver(store yekbar.Store[*memstore.Tx], patterns ...string) *http.ServeMux {
	h := must.Get(httpkey.New("shop", store, func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
		f.orders++
		_, err := fmt.Fprint(w, "order ", f.orders)
		return err
	}, httpkey.Config{Caller: httpkey.Anyone}))

	mux := http.NewServeMux()
	for _, pattern := range patterns {
		mux.Handle(pattern, h)
	}
	return mux
}

// want sends a request, and wants an answer with this text.
func (f *fleet) want(release http.Handler, path, key, answer string) {
	f.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(f.Context(), http.MethodPost, path, http.NoBody)
	r.Header.Set("Idempotency-Key", key)
	release.ServeHTTP(w, r)
	if !strings.Contains(w.Body.String(), answer) {
		f.Errorf("%s with the key %s got %d %q, want %q", path, key, w.Code, w.Body, answer)
	}
}

func (f *fleet) wantClaim(route, key string, want bool) {
	f.Helper()
	if _, err := f.store.Claim(f.Context(), "shop", "anyone|POST:"+route+" "+key); (err == nil) != want {
		f.Errorf("the claim of %s under %s: got the error %v; want a claim: %v", key, route, err, want)
	}
}

func TestARetryAcrossAWidenedRouteOrdersOnce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, after string }{
		{"POST /orders/7", "POST /orders/{id}"},
		{"POST /orders/{id}", "POST /orders/{path...}"},
		{"POST /orders/{id}", "/orders/"},
		{"POST example.com/orders/7", "POST /orders/7"},
		{"POST /orders/{id}", "POST /{kind}/7"},
		{"/orders/{id}", "POST /orders/"},
	} {
		t.Run(c.before+" to "+c.after, func(t *testing.T) {
			inFleet(t, func(f *fleet) {
				old := f.release(c.before)
				f.want(old, "/orders/7", "a", "order 1")

				next := f.release(c.after)
				f.want(next, "/orders/7", "a", "order 1")
				f.want(next, "/orders/7?gift=1", "a", "key-reused")
				f.want(next, "/orders/7", "b", "order 2")
				f.want(old, "/orders/7", "b", "order 2")

				// A release without the list finds the key under either pattern.
				f.want(f.releaseOver(listlessStore{f.store}, c.before), "/orders/7", "b", "order 2")
				f.want(f.releaseOver(listlessStore{f.store}, c.after), "/orders/7", "b", "order 2")
			})
		})
	}
}

func TestKeysFromBeforeTheListOfRoutesStayKnown(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		f.want(f.releaseOver(listlessStore{f.store}, "/orders/"), "/orders/7", "wide", "order 1")
		f.want(f.releaseOver(listlessStore{f.store}, "/orders/{id}"), "/orders/7", "narrow", "order 2")
		<-time.After(time.Minute) // the statistics have both patterns now

		next := f.release("/orders/")
		f.want(next, "/orders/7", "wide", "order 1")
		f.want(next, "/orders/7", "narrow", "order 2")
	})
}

func TestTheSecondClaimEndsWithTheKeysOfTheFormerRoute(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		// The new release has begun before the former pattern is first used.
		old, next := f.release("/orders/{id}", "/returns"), f.release("/orders/")
		f.want(next, "/orders/7/cancel", "first", "order 1")
		f.want(old, "/orders/7", "a", "order 2")
		<-time.After(2 * time.Hour)
		f.want(old, "/returns", "b", "order 3")
		f.want(old, "/orders/7", "c", "order 4")

		<-time.After(24 * time.Hour)
		f.want(next, "/orders/7", "c", "order 4")

		<-time.After(2 * time.Hour)
		f.want(next, "/orders/7", "d", "order 5")
		f.wantClaim("/orders/", "d", true)
		f.wantClaim("/orders/{}", "d", false)
	})
}

func TestOverlappingRoutesOfOneReleaseKeepTheirOwnKeys(t *testing.T) {
	t.Parallel()
	inFleet(t, func(f *fleet) {
		f.want(f.release("POST /{kind}/0"), "/gifts/0", "k", "order 1") // it conflicts with others, and is gone
		f.orders = 0

		shop := f.release("POST /orders/new", "POST /orders/{id}", "/orders/", "/returns")
		shop.Handle("/v1/", http.StripPrefix("/v1", must.Get(httpkey.New("shop", f.store, func(w http.ResponseWriter, _ *http.Request, _ *memstore.Tx) error {
			_, err := fmt.Fprint(w, "the old API")
			return err
		}, httpkey.Config{Caller: httpkey.Anyone}))))

		for range 2 {
			f.want(shop, "/orders/7/cancel", "k", "order 1")
			f.want(shop, "/orders/7", "k", "order 2")
			f.want(shop, "/orders/new", "k", "order 3")
			f.want(shop, "/returns", "k", "order 4")
			f.want(shop, "/v1/returns", "k", "the old API")
		}

		f.want(shop, "/orders/new", "once", "order 5")
		f.wantClaim("/orders/{}", "once", false)
		f.wantClaim("/orders/", "once", false)
	})
}
