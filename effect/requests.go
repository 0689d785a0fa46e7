package effect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
)

// A DoFunc returns one error, but may have sent several requests: by itself, or through a
// library that tries again. This file keeps track of them, so that the error of one
// request is not taken for the outcome of the whole call.

// NothingDone declares that the requests which this call has finished so far changed
// nothing. ctx is the context of the DoFunc. Call it after a lookup or a login, or after
// a temporary refusal with the status 200. A later error of [NotDone], [Unreachable] or
// yekbar.Permanent is then believed.
//
// Without it, such an error of [HTTPClient] or [SMTP] leaves the call unclear if any other
// request was sent, even a GET. Such an error of your own leaves it unclear after an e-mail,
// or after a request other than GET, HEAD, OPTIONS and TRACE that got:
//
//   - no answer,
//   - 3xx or 5xx, if another request followed, or
//   - 2xx, unless it was the last request and the error is permanent.
func NothingDone(ctx context.Context) {
	if l := ledgerFrom(ctx); l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.requests = slices.DeleteFunc(l.requests, func(r entry) bool { return r.status.Load() != running })
		l.unwatched.Store(0)
	}
}

// A request is one HTTP request or one e-mail.
type request struct {
	client any          // identifies the HTTPClient or the SMTP server
	reads  bool         // its method is GET or another one that should change nothing
	status atomic.Int32 // of the HTTP answer, or one of the constants below
}

const (
	running   = 0
	notSent   = -1
	delivered = -2 // or it may have been
)

// An entry is a request in a ledger.
type entry struct {
	*request
	stray bool // it has neither the context nor the key of a call, so it may be any call's
}

// A ledger lists the requests of one call. It is in the context of the DoFunc.
type ledger struct {
	key       string       // the call's idempotency key
	unwatched atomic.Int32 // requests with the call's context, by clients that are no HTTPClient

	mu       sync.Mutex
	requests []entry
	clients  map[any]bool // that have got the call's context
}

type ledgerKey struct{}

func ledgerFrom(ctx context.Context) *ledger {
	l, _ := ctx.Value(ledgerKey{}).(*ledger)
	return l
}

// openLedgers has the ledgers of all running calls as its keys.
var openLedgers sync.Map

// openLedger begins the ledger of a call. The caller must close it.
func openLedger(ctx context.Context, key string) (context.Context, *ledger) {
	l := &ledger{key: key, clients: map[any]bool{}}
	openLedgers.Store(l, nil)
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { l.unwatched.Add(1) }}
	return httptrace.WithClientTrace(context.WithValue(ctx, ledgerKey{}, l), trace), l
}

func (l *ledger) close() { openLedgers.Delete(l) }

// enter adds a request that begins to the ledger of its call. It finds the call by ctx, or
// by its key in a header. If both fail, it adds the request to the ledgers of all calls.
func enter(ctx context.Context, r *request, header http.Header) {
	if l := ledgerFrom(ctx); l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.requests = append(l.requests, entry{request: r})
		l.clients[r.client] = true
		return
	}

	if _, inHandler := yekbar.CauseFrom(ctx); inHandler || ctx.Value(http.ServerContextKey) != nil {
		return // it belongs to other work
	}

	var all, owners []*ledger
	for key := range openLedgers.Range {
		l := key.(*ledger)
		all = append(all, l)
		for _, values := range header {
			if slices.Contains(values, l.key) {
				owners = append(owners, l)
				break
			}
		}
	}
	if owners != nil {
		all = owners
	}

	for _, l := range all {
		l.mu.Lock()
		l.requests = append(l.requests, entry{request: r, stray: owners == nil})
		l.mu.Unlock()
	}
}

// own returns the requests that may be the call's. It leaves out the stray ones of other
// clients than the call is known to use.
func (l *ledger) own() []entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.requests), func(r entry) bool {
		return r.stray && len(l.clients) > 0 && !l.clients[r.client]
	})
}

// lastStatus returns the HTTP status of the call's last request. It is below 1 if there is none.
func (l *ledger) lastStatus() int {
	for _, r := range slices.Backward(l.own()) {
		if !r.stray {
			return int(r.status.Load())
		}
	}
	return 0
}

var (
	errSent  = errors.New("the call had sent a request that may have taken effect (if that one changes nothing, call effect.NothingDone after it)")
	errStray = errors.New("a request without the context of a call was sent at the same time, and may be this call's (give each request the context of the DoFunc)")
)

// objection returns why the call may have taken effect, although err says that it did
// nothing. It returns nil if err can be believed.
func (l *ledger) objection(err error) error {
	// A requestError is about one request, so no other request may have been sent. Any other
	// error is the DoFunc's own judgement of the whole call.
	ownJudgement := !errors.As(err, new(*requestError))
	requests := l.own()
	if !ownJudgement && l.unwatched.Load() > 0 {
		return errSent
	}

	for i, r := range requests {
		status := r.status.Load()
		if status == notSent {
			continue
		}

		if ownJudgement {
			// The DoFunc is believed if the request only read, or was refused with 4xx.
			if r.reads || status/100 == 4 {
				continue
			}

			// Only the DoFunc knows what 3xx and 5xx mean, and it may have seen only the last
			// error. So it is believed only for the last request.
			last := i == len(requests)-1
			if last && status >= 300 {
				continue
			}

			// Some providers decline a card with 200. A permanent error right after that answer
			// is believed too, because no call follows it.
			declined := last && status >= 200 && yekbar.IsPermanent(err)
			if declined {
				continue
			}
		}

		if r.stray {
			return errStray
		}
		return errSent
	}
	return nil
}

// A requestError is the error of a request that did nothing.
type requestError struct{ error }

func (e *requestError) Unwrap() error { return e.error }

// didNothing records that r did nothing, and returns its error. It applies mark, such as
// NotDone, only if the call has sent no other request: the DoFunc may act on that mark.
func (r *request) didNothing(ctx context.Context, err error, mark func(error) error) error {
	r.status.Store(notSent)
	marked := mark(&requestError{err})
	if l := ledgerFrom(ctx); l != nil {
		if why := l.objection(marked); why != nil {
			return fmt.Errorf("%w; %w", err, why)
		}
	}
	return marked
}
