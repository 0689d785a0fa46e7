package verify

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/internal/proxy"
	"github.com/yekbar-go/yekbar/internal/snapshot"
	"github.com/yekbar-go/yekbar/internal/wait"
)

const (
	lease    = time.Second            // NATS: until the message of a killed worker comes again
	quiet    = 200 * time.Millisecond // for something that a worker has sent to arrive
	interval = 40 * time.Millisecond  // between two looks at the broker and the state
	maxExits = 5                      // of workers by themselves, for one message
	maxSize  = 8 << 20                // of a message, in bytes
	// serverTimeout limits a step in which only the servers take part.
	serverTimeout = time.Minute
)

// A trial delivers the messages once, with a new database and a new queue.
type trial struct {
	*Verifier
	ctx     context.Context
	db      *scratch
	queue   *brokers.Queue
	foreign *brokers.Foreign

	worker  *worker // nil: none runs
	proxies []*proxy.Proxy
	output  tail
	traffic traffic
	patient bool // wait for --settle even if the state is right

	// These are about the present message.
	schedule  []string // the steps so far, in words
	exitsLeft int
}

// runTrial calls play with a new trial, and then removes everything that it has made.
func (v *Verifier) runTrial(ctx context.Context, play func(*trial) error) error {
	t := &trial{Verifier: v, ctx: ctx}
	err := t.open()
	if err == nil {
		err = play(t)
	}
	closeErr := t.close()
	if f, ok := errors.AsType[*Failure](err); ok {
		f.Schedule, f.Output = t.schedule, v.hideSecrets(errors.New(t.output.String())).Error()
		if closeErr != nil {
			return closeErr // such as a connection that the proxy can't read: the worker is not to blame
		}
	}
	return errors.Join(err, closeErr)
}

func (t *trial) open() (err error) {
	// Ctrl-C must not interrupt this: close would not know what the servers have made.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.ctx), serverTimeout)
	defer cancel()
	name := strings.ToLower(rand.Text()[:12])
	if t.db, err = t.server.create(ctx, "yekbar_verify_"+name); err != nil {
		return err
	}
	t.queue, err = t.broker.MakeQueue(ctx, brokers.Run{
		Command: "verify", Name: name, Group: "worker", Workers: 1, Lease: lease, MaxSize: maxSize, Leftover: 24 * time.Hour,
	})
	if err == nil {
		t.foreign, err = t.queue.Foreign(ctx)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", t.broker, err)
	}
	return t.db.setUp(t.ctx, t.scripts)
}

func (t *trial) close() error {
	var cancel func()
	t.ctx, cancel = context.WithTimeout(context.WithoutCancel(t.ctx), serverTimeout)
	defer cancel()
	errs := []error{t.endWorker(0)}
	for _, p := range t.proxies {
		errs = append(errs, p.Close())
	}
	if q := t.queue; q != nil {
		// Closing fails for a connection that is lost, which changes no verdict.
		_ = q.Publisher.Close(t.ctx)
		errs = append(errs, q.Remove(t.ctx))
		if q.Close != nil {
			_ = q.Close()
		}
	}
	if t.db != nil {
		errs = append(errs, t.db.drop(t.ctx))
	}
	return errors.Join(errs...)
}

// say adds a step to the schedule.
func (t *trial) say(format string, args ...any) {
	t.schedule = append(t.schedule, fmt.Sprintf(format, args...))
}

func (t *trial) publish(m yekbar.Message) error {
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	t.say("Message %q is published.", m.ID)
	if err := t.foreign.Publish(ctx, m); err != nil {
		return fmt.Errorf("%s: publish message %q: %w", t.broker, m.ID, err)
	}
	return nil
}

// endWorker ends the worker, if one runs. The next call of until starts another.
func (t *trial) endWorker(grace time.Duration) error {
	if t.worker == nil {
		return nil
	}
	t.worker.end(grace)
	err := t.worker.proxy.Refuse() // a process that has left the group must not go on working
	t.worker = nil
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	return errors.Join(err, t.foreign.WorkersGone(ctx))
}

var errTimeout = errors.New("the time of --timeout has passed")

// until keeps a worker running until done returns true.
func (t *trial) until(done func() (bool, error)) error {
	for begin := time.Now(); time.Since(begin) < t.Timeout; {
		if err := t.supervise(); err != nil {
			return err
		}
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !wait.For(t.ctx, interval) {
			return t.ctx.Err()
		}
	}
	return errTimeout
}

// supervise replaces a worker that has exited, as systemd or Kubernetes would. To exit is
// a right answer to a fault.
func (t *trial) supervise() error {
	if w := t.worker; w != nil && isClosed(w.ended) {
		if t.exitsLeft == 0 {
			return &Failure{Problem: fmt.Sprintf("The worker ends by itself (%v).", w.cmd.ProcessState), Likely: neverDone}
		}
		t.exitsLeft--
		t.say("The worker ends by itself (%v), and is started again.", w.cmd.ProcessState)
		if err := t.endWorker(0); err != nil {
			return err
		}
	}
	return t.startWorker()
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (t *trial) state() ([]string, error) {
	ctx, cancel := context.WithTimeout(t.ctx, serverTimeout)
	defer cancel()
	return snapshot.Read(ctx, t.db.DB, t.State)
}

// patience returns how long a state must stay before it counts, while the broker seems
// to have no message.
func (t *trial) patience(awaited bool) time.Duration {
	switch {
	case !awaited && t.foreign.HidesDelivered:
		// The worker may still be handling the message. To end it then would be a
		// fault that is in no schedule.
		return max(t.Settle, t.Timeout/4)
	case !awaited || t.patient:
		return t.Settle // some workers store a message, acknowledge it, and apply it later
	}
	return quiet
}

// settle returns the state when the broker has no message left and the state has stopped
// changing.
func (t *trial) settle(awaited func(state []string) bool) (state []string, err error) {
	since, pause := time.Now(), quiet
	err = t.until(func() (bool, error) {
		empty, err := t.foreign.Empty(t.ctx)
		if err != nil {
			return false, err
		}
		before := state
		if state, err = t.state(); err != nil || !empty || !slices.Equal(state, before) {
			since = time.Now()
			return false, err
		}
		if !olderThan(since, max(pause, t.patience(awaited(state)))) {
			return false, nil
		}
		if !t.foreign.HidesDelivered {
			return true, nil
		}
		// Only the end of the worker shows whether it still has the message.
		if err := t.endWorker(t.Settle); err != nil {
			return false, err
		}
		since, pause = time.Now(), 4*pause
		if state, err = t.state(); err != nil {
			return false, err
		}
		return t.foreign.Empty(t.ctx)
	})
	if errors.Is(err, errTimeout) {
		err = &Failure{Problem: fmt.Sprintf("After %v the message is still not acknowledged, or the state still changes.", t.Timeout), Likely: neverDone}
	}
	return state, err
}
