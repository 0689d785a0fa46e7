package httpkey

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/bodylimit"
	"github.com/yekbar-go/yekbar/internal/run/hang"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/standstill"
	"github.com/yekbar-go/yekbar/internal/run/warning"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// A HandlerFunc makes the change that a request asks for, with statements in tx,
// and writes the answer to w. r.Context() is the transaction's context.
//
// If it returns nil and the answer's status is below 400, the change is committed
// together with the answer, and then the answer is sent. If the status is 400 or
// more, the change is rolled back and the answer is sent. If it returns an error,
// the change is rolled back, and the answer is 500 without the error's text.
// A failed call of gRPC, gRPC-Web, Connect, GraphQL, JSON-RPC, SOAP or XML-RPC counts as a
// status of 400 or more; see Config.Failed.
//
// After a deadlock or a lost connection it is called again, with a new w, a new r
// and a new transaction.
type HandlerFunc[Tx any] func(w http.ResponseWriter, r *http.Request, tx Tx) error

// A Handler is an http.Handler whose requests take effect once per key. It is safe
// for concurrent use. Any number of processes may use the same name over one
// database.
type Handler[Tx any] struct {
	consumer *yekbar.Consumer[Tx]
	store    yekbar.Store[Tx]
	backend  storage.Backend
	serve    HandlerFunc[Tx]
	config   Config
	routes   routes
	figures  figures
	warnings warning.Set
	hangs    hang.Watch
	bodies   bodylimit.Limit
	overload overloadLog
}

// New returns a Handler that calls serve for each new key. It reports all problems
// of the configuration at once, and connects to nothing.
//
// name is stored with every key, as the name of a consumer: under another name,
// every key is new again. Handlers of several routes can share a name if their
// routes are patterns of an http.ServeMux. They also share the Run of one of them,
// so give them the same Retention.
func New[Tx any](name string, s yekbar.Store[Tx], serve HandlerFunc[Tx], c Config) (*Handler[Tx], error) {
	problems := c.validate()
	if serve == nil {
		problems = errors.Join(problems, errors.New("yekbar/httpkey: the HandlerFunc is nil"))
	}
	c = c.withDefaults()
	backend, _ := storage.Of(s) // the consumer reports this error
	h := &Handler[Tx]{store: s, backend: backend, serve: serve, config: c}
	consumer, err := yekbar.NewResultConsumer(name, withLine(s, h.backend), h.call, yekbar.Config{
		Scope: callerOf, Fingerprint: fingerprint,
		Timeout: c.Timeout, ClaimWait: c.ClaimWait, Retention: c.Retention, Observer: c.Observer,
		Isolation: c.Isolation, Logger: c.Logger,
	})
	if err = errors.Join(problems, err); err != nil {
		return nil, fmt.Errorf("yekbar/httpkey: can't create handler %q: %w", name, err)
	}
	h.consumer = consumer
	h.bodies.Max = c.totalBodyBytes()
	h.routes = routes{backend: h.backend, name: name, retention: c.Retention, timeout: consumer.Timeout(), turn: make(chan struct{}, 1)}
	h.figures.init(name, h.backend, c, h.Warnings)
	return h, nil
}

// Check reports whether the database has all that the handler needs. Call it before the
// process reports that it is ready. Otherwise the first requests wait for this check.
func (h *Handler[Tx]) Check(ctx context.Context) error { return h.consumer.Check(ctx) }

// Warnings returns the handler's warnings whose causes last. Each was logged once, and shows
// in yekbar doctor and the console.
func (h *Handler[Tx]) Warnings() []yekbar.Warning {
	return slices.Concat(h.warnings.All(), h.hangs.Warnings(), h.consumer.Warnings())
}

// An exchange is one request, and the answer that the HandlerFunc gave when it was
// last called. The context carries it through the consumer.
type exchange struct {
	request *http.Request
	answer  *answer // nil: none yet, or the HandlerFunc failed

	markFailed  atomic.Bool   // see markIfIDsAreDerived
	secondClaim *yekbar.Claim // nil unless a deploy has widened the route; see widened.go
}

type exchangeKey struct{}

// errRefused rolls back the transaction of an answer whose status is 400 or more.
var errRefused = errors.New("yekbar/httpkey: rolled back, because the answer's status is 400 or more")

// ServeHTTP calls the HandlerFunc if the key is new. A repeat gets the stored answer,
// with the header "Idempotency-Replayed: true". Other answers are
// application/problem+json, and their member "type" tells whether anything was changed:
//
//	400  no Idempotency-Key header, or no usable one; the body can't be read;
//	     or the caller is longer than 128 KiB
//	401  Config.Caller returned ""
//	405  GET, HEAD, OPTIONS or TRACE, which change nothing
//	408  the body took longer than the server's ReadTimeout
//	409  the first request with this key is still running (with Retry-After)
//	410  the request has taken effect, and yekbar erase has removed its answer
//	413  the body is larger than Config.MaxBody
//	414  method, path and query are longer than 128 KiB
//	422  the key was used for a request with another path, query or body
//	500  the HandlerFunc failed; middleware has read the body; or the result of
//	     Config.Caller doesn't stand for one client
//	503  the database is unavailable or busy; too many requests are open; or the
//	     HandlerFunc took longer than Config.Timeout (with Retry-After)
//
// Up to 2,000 requests wait for the connections of one pool, each for up to Config.Timeout.
// They are served in their order. But once clients give up during their transactions, requests
// that have waited about as long are passed over.
//
// If the client disconnects before COMMIT, the change is rolled back. If the
// HandlerFunc panics, the change is rolled back and ServeHTTP panics with the same
// value.
func (h *Handler[Tx]) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	// The body stays in memory until the request is answered, so it counts for that long.
	body := h.bodies.Count(http.MaxBytesReader(w, bodyOf(r), h.config.MaxBody))
	defer body.Release()

	m, refused := h.readRequest(w, r, body)
	if refused != nil {
		refused.send(w)
		return
	}
	x := &exchange{request: r}
	result, err := h.process(x, m)
	wasErased := result.Outcome == yekbar.Duplicate && errors.As(err, new(*yekbar.ErasedError))
	if wasErased {
		err = nil
	}
	h.figures.count(m, x, result, err)
	switch {
	case wasErased:
		erased.send(w)
	case err != nil:
		h.answerError(w, x, err)
	case result.Outcome == yekbar.Applied:
		x.answer.send(w)
	default:
		h.replay(w, r, result)
	}
}

// call is the consumer's handler. It returns the answer to be stored.
func (h *Handler[Tx]) call(ctx context.Context, tx Tx, m *yekbar.Message) ([]byte, error) {
	x := ctx.Value(exchangeKey{}).(*exchange)
	x.answer = nil
	if err := h.claimSecond(ctx, tx, x); err != nil {
		return nil, err
	}

	r := x.request.Clone(ctx) // a call must not see what an earlier one changed
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(m.Payload)), int64(len(m.Payload))
	defer func() {
		if r.MultipartForm != nil && x.request.MultipartForm == nil {
			_ = r.MultipartForm.RemoveAll() // the server does this only for its own request
		}
	}()
	if r.Header.Get("Idempotency-Key") != "" {
		if err := h.markIfIDsAreDerived(ctx, tx, x); err != nil {
			return nil, err
		}
	}
	acceptOnlyGzip(r.Header)
	w := newRecorder(h.config.MaxBody)
	if err := h.serve(w, r, tx); err != nil {
		if errors.Is(err, yekbar.ErrIgnored) { // the consumer would commit without an answer
			return nil, errors.New("yekbar/httpkey: a request needs an answer: write one, and don't return yekbar.ErrIgnored")
		}
		return nil, err
	}
	a, err := w.finish()
	if err != nil {
		return nil, err
	}
	if a.means, err = h.judge(a, x.request, m.Payload); err != nil {
		return nil, err
	}
	x.answer = a
	if a.means >= http.StatusBadRequest {
		return nil, errRefused
	}
	stored := a.encode()
	return stored, h.answerSecond(ctx, tx, x, stored)
}

// replay sends the stored answer. There is none if the HandlerFunc ended its
// transaction by itself: then the request is a dead letter, for a person to judge.
func (h *Handler[Tx]) replay(w http.ResponseWriter, r *http.Request, result yekbar.Result) {
	if result.State != yekbar.StateApplied {
		h.config.Logger.ErrorContext(r.Context(), "a request was repeated whose first attempt may have taken effect in part: compare the data by hand, then forget the claim",
			"handler", h.consumer.Name(), "state", result.State)
		unclear.send(w)
		return
	}
	a, err := decodeAnswer(result.Value)
	if err != nil {
		h.config.Logger.ErrorContext(r.Context(), "a stored answer can't be read", "handler", h.consumer.Name(), "error", err)
		unreadable.send(w)
		return
	}
	w.Header().Set("Idempotency-Replayed", "true")
	a.send(w)
}

// problemOf returns the answer for an error of the consumer. It returns nil if the
// HandlerFunc's own answer counts.
func problemOf(err error) *problem {
	var boundary *yekbar.BoundaryError
	switch {
	case errors.As(err, &boundary) && boundary.Escaped:
		return unclear
	// The HandlerFunc may return the next two errors too, but not about this request's key.
	case mark.HasOwn[*yekbar.ConflictError](err):
		return keyReused
	case mark.IsOwn(err, yekbar.ErrInFlight):
		return stillRunning
	case errors.Is(err, yekbar.ErrCommitUnknown):
		return commitUnknown
	case !yekbar.CountsAsAttempt(err), errors.Is(err, yekbar.ErrTransient), errors.Is(err, yekbar.ErrTimeout):
		return unavailable
	case errors.Is(err, errRefused):
		return nil
	}
	return failed
}

// answerError answers a request whose transaction was not committed, or of which
// nobody knows whether it was.
func (h *Handler[Tx]) answerError(w http.ResponseWriter, x *exchange, err error) {
	ctx, log := x.request.Context(), h.config.Logger.With("handler", h.consumer.Name())
	p, panicked := problemOf(err), (*yekbar.PanicError)(nil)
	switch {
	case p == nil:
		x.answer.send(w)
		return
	case p == commitUnknown:
		log.WarnContext(ctx, "a request may have been committed; a repeat of its client finds out", "error", err)
	case p == unavailable && (ctx.Err() != nil || standstill.Of(ctx).Recovering()):
		// The client has disconnected, or the log has the cause.
		log.DebugContext(ctx, "a request was not carried out; its client may repeat it", "error", err)
	case p == unavailable && isOverload(err):
		h.overload.refused(ctx, log, err)
	case p == unavailable:
		log.WarnContext(ctx, "a request was not carried out; its client may repeat it", "error", err)
	case p == unclear:
		log.ErrorContext(ctx, "a request may have taken effect in part", "error", err)
	case p == failed && errors.As(err, &panicked) && panicked.Value != nil:
		if !errors.Is(err, http.ErrAbortHandler) {
			log.ErrorContext(ctx, "the function of a request panicked", "error", err, "stack", string(panicked.Stack))
		}
		panic(panicked.Value)
	case p == failed:
		log.ErrorContext(ctx, "a request failed and was rolled back", "error", err)
	}
	p.send(w)
}
