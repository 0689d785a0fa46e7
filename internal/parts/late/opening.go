// Package late lets a process start before its servers. It opens sources and publishers once
// their broker answers, and waits for the database.
package late

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

const (
	// firstTry is how long a silent broker may delay the start. RabbitMQ takes 3 s to refuse.
	firstTry = 10 * time.Second
	// laterTry leaves time to create a stream. Adapters give a silent broker up sooner.
	laterTry = 30 * time.Second
)

// Backoff is the pause between two tries of a starting process.
var Backoff = yekbar.Backoff{Min: 250 * time.Millisecond, Max: 2 * time.Second}

type closer interface{ Close(context.Context) error }

// An opening is a source or a publisher whose first try has met an outage. It is safe for
// concurrent use.
//
// No later error ends the tries. A broker that is starting may not know its queues or users
// yet, and the end of the process would take its API away.
type opening[T closer] struct {
	open func(context.Context) (T, error)
	log  *slog.Logger
	done chan struct{}

	turn   chan struct{} // full during a try; guards the next three fields
	closed bool
	logged bool // the outage
	causes warning.Causes

	mu     sync.Mutex
	opened T
	err    error // of the last try; nil: it is open
}

// begin makes the first try. It returns an opening only if the broker is down.
func begin[T closer](ctx context.Context, log *slog.Logger, open func(context.Context) (T, error)) (T, *opening[T], error) {
	limited, cancel := context.WithTimeout(ctx, firstTry)
	defer cancel()
	opened, err := open(limited)
	if ctx.Err() != nil || !brokerIsDown(err) {
		return opened, nil, err
	}
	o := &opening[T]{open: open, log: log, done: make(chan struct{}), turn: make(chan struct{}, 1), err: notOpen(err)}
	o.causes.IsNew(err) // the next try logs it
	return opened, o, nil
}

// Problem returns why it is not open, as a broker.ErrOutage, or nil.
func (o *opening[T]) Problem() error {
	_, err := o.now()
	return err
}

// Opened returns a channel that is closed when it is open.
func (o *opening[T]) Opened() <-chan struct{} { return o.done }

// Run tries until it is open, or ctx ends.
func (o *opening[T]) Run(ctx context.Context) error {
	for failures := 1; o.Problem() != nil && wait.For(ctx, Backoff.Pause(failures)); failures++ {
		_, _ = o.Try(ctx) // Problem has the error
	}
	return nil
}

// Try opens it, unless it is open. Its error is broker.ErrOutage or broker.ErrClosed.
func (o *opening[T]) Try(ctx context.Context) (T, error) {
	opened, err := o.now()
	if err == nil {
		return opened, nil
	}
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return opened, err
	}
	if o.closed {
		return opened, broker.ErrClosed
	}
	if o.Problem() != nil {
		o.connect(ctx)
	}
	return o.now()
}

// Close closes it if it is open. Otherwise it never opens.
func (o *opening[T]) Close(ctx context.Context) error {
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	o.closed = true
	if opened, err := o.now(); err == nil {
		return opened.Close(ctx)
	}
	return nil
}

func (o *opening[T]) now() (T, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.opened, o.err
}

// connect needs the turn.
func (o *opening[T]) connect(ctx context.Context) {
	if !o.logged {
		o.logged = true
		o.log.Error("the broker is unavailable; the process has started without it, and connects when it answers", "error", o.Problem())
	}
	limited, cancel := context.WithTimeout(ctx, laterTry)
	defer cancel()
	opened, err := o.open(limited)
	switch {
	case err == nil:
		o.log.Info("the broker is available, and the process has connected")
		defer close(o.done)
	case ctx.Err() != nil:
		return
	case !o.causes.IsNew(err):
	case brokerIsDown(err):
		o.log.Error("the broker is still unavailable, for another reason", "error", err)
	default:
		o.log.Error("the broker answers now, but refuses; the process tries again until that is repaired", "error", err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.opened, o.err = opened, notOpen(err)
}

// NotConnected begins the problem of a source or a publisher that is not open.
const NotConnected = "not connected since the start"

// notOpen keeps only the text of err, so that a relay blames no message for it.
func notOpen(err error) error {
	if err == nil {
		return nil
	}
	return mark.As(broker.ErrOutage, errors.New(NotConnected+": "+err.Error()))
}

// brokerIsDown reports whether waiting can end the error of an adapter's Open function. That
// includes a name without an address: Docker and Kubernetes remove the names of stopped servers.
func brokerIsDown(err error) bool {
	return (errors.Is(err, broker.ErrOutage) || errors.Is(err, context.DeadlineExceeded)) &&
		!errors.Is(err, broker.ErrCredentials) && !wrongTLS(err)
}

// wrongTLS reports whether a server has answered, but disagrees about TLS.
func wrongTLS(err error) bool {
	var alert *net.OpError // crypto/tls has no type for the server's alert
	return errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) ||
		(errors.As(err, &alert) && alert.Op == "remote error")
}
