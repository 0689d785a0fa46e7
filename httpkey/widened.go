package httpkey

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An http.ServeMux gives a request to the narrowest pattern that matches. So if a narrower pattern of
// the list in routes.go matches a request, this process doesn't have that pattern: a deploy has
// widened it. The client's first try may have reached the former release, and so may its next one.
//
// Such a request claims its key under both patterns, in one transaction. Each release then finds
// it. That ends one retention after the last use of the former pattern. Other requests have one claim.

// formerRoutes finds the former pattern of the requests that have one pattern now.
type formerRoutes struct {
	pattern string
	alone   *http.ServeMux   // has only the pattern
	others  []*http.ServeMux // several, because one mux can't have two patterns that conflict
}

// newFormerRoutes prefers the pattern that was used last. usedAt is the handler's list.
func newFormerRoutes(pattern string, usedAt map[string]time.Time) *formerRoutes {
	f := &formerRoutes{pattern: pattern, alone: newMux(pattern)}
	if f.alone == nil {
		return f
	}

	// Beside the request's own pattern, only a narrower one wins. A pattern that conflicts with
	// it can't be in this process either, so it counts wherever it matches.
	var beside, conflicting []*http.ServeMux
	lastUsedFirst := func(a, b string) int { return cmp.Or(usedAt[b].Compare(usedAt[a]), strings.Compare(a, b)) }
	for _, other := range slices.SortedFunc(maps.Keys(usedAt), lastUsedFirst) {
		takesOther := func(mux *http.ServeMux) bool { return tryHandle(mux, other) }
		if routeOf(other) == routeOf(pattern) || slices.ContainsFunc(beside, takesOther) {
			continue
		}

		if mux := newMux(pattern, other); mux != nil {
			beside = append(beside, mux)
		} else if mux := newMux(other); mux != nil {
			conflicting = append(conflicting, mux)
		}
	}
	f.others = slices.Concat(beside, conflicting)
	return f
}

// match returns the former pattern of r, or "".
func (f *formerRoutes) match(r *http.Request) string {
	for _, mux := range f.others {
		handler, found := mux.Handler(r)
		if _, isRoute := handler.(listedRoute); !isRoute || found == f.pattern {
			continue
		}

		// Middleware behind the router may have changed the path. Then the match means nothing.
		if _, own := f.alone.Handler(r); own == f.pattern {
			return found
		}
	}
	return ""
}

// A listedRoute is the handler of each pattern, which tells a match from a redirect. It is never called.
type listedRoute struct{ http.Handler }

// newMux returns a mux with these patterns, or nil if it refuses one of them.
func newMux(patterns ...string) *http.ServeMux {
	mux := http.NewServeMux()
	if !all(patterns, func(pattern string) bool { return tryHandle(mux, pattern) }) {
		return nil
	}
	return mux
}

// tryHandle adds a pattern to a mux, unless it conflicts with another one, or is that of another
// router. A mux reports both only by a panic.
func tryHandle(mux *http.ServeMux, pattern string) (added bool) {
	defer func() { added = recover() == nil }()
	mux.Handle(pattern, listedRoute{})
	return true
}

// errKnownUnderOwnRoute rolls back a request whose key has a claim only under its present pattern.
var errKnownUnderOwnRoute = errors.New("yekbar/httpkey: the key is known under the request's own route")

// process lets the consumer process a request's message, under its former pattern too if it has one.
func (h *Handler[Tx]) process(x *exchange, m *yekbar.Message) (yekbar.Result, error) {
	r := x.request
	ctx := context.WithValue(r.Context(), exchangeKey{}, x)
	former, err := h.routes.formerPattern(r)
	if err != nil {
		return yekbar.Result{}, err
	}
	if former == "" || r.Header.Get("Idempotency-Key") == "" {
		return h.consumer.Process(ctx, m)
	}

	// The consumer claims the former key, which a retry is more likely to have. Handler.call claims
	// the present one.
	own, err := h.consumer.Identify(m)
	if err != nil {
		return yekbar.Result{}, err
	}
	x.secondClaim = &own
	asBefore := *m
	asBefore.Source = sourceOfRoute(r.Method, former)
	result, err := h.consumer.Process(ctx, &asBefore)
	if !errors.Is(err, errKnownUnderOwnRoute) {
		return result, err
	}

	x.secondClaim = nil
	return h.consumer.Process(ctx, m)
}

// claimSecond writes the second claim of a request, if it needs one.
func (h *Handler[Tx]) claimSecond(ctx context.Context, tx Tx, x *exchange) error {
	if x.secondClaim == nil {
		return nil
	}
	session, err := h.store.Bind(tx)
	if err != nil {
		return err
	}
	got, err := session.Claim(ctx, *x.secondClaim)
	if err == nil && !got.Fresh {
		return errKnownUnderOwnRoute
	}
	return err
}

// answerSecond stores the answer with the second claim of a request, if it has one.
func (h *Handler[Tx]) answerSecond(ctx context.Context, tx Tx, x *exchange, stored []byte) error {
	if x.secondClaim == nil {
		return nil
	}
	session, err := h.store.Bind(tx)
	if err != nil {
		return err
	}
	return session.SetResult(ctx, *x.secondClaim, stored)
}
