package effect_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memhost"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker"
)

// startWorker runs a worker with the default settings until the test ends.
func (l lab) startWorker(do effect.DoFunc, c effect.Config) *worker.Worker {
	w := must.Get(l.effect(do, nil, c).Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)}))
	ended := make(chan error)
	go func() { ended <- w.Run(l.Context()) }()
	l.Cleanup(func() { must.Succeed(l, <-ended) })
	return w
}

// planSteadily plans one effect in each of n seconds.
func (l lab) planSteadily(prefix string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, l.planMany(fmt.Sprint(prefix, i, "-"), 1)...)
		wait.For(l.Context(), time.Second)
	}
	return ids
}

func (l lab) wantDestinationBlamed(w *worker.Worker) {
	l.Helper()
	health := fmt.Sprint(w.Health())
	l.Log(health)
	if !strings.Contains(health, ": destination: ") || strings.Contains(health, "handler") {
		l.Error("Health doesn't name the destination alone")
	}
}

func TestRecoveryFromAProviderThatVanishes(t *testing.T) {
	for name, c := range map[string]struct {
		version       int
		gone          time.Duration
		repeat        time.Duration
		clientTimeout time.Duration
	}{
		"HTTP2, a new address":           {version: 2},
		"HTTP2, ten minutes":             {version: 2, gone: 10 * time.Minute},
		"HTTP2, ten minutes, with keys":  {version: 2, gone: 10 * time.Minute, repeat: 23 * time.Hour},
		"HTTP1, a new address":           {version: 1},
		"HTTP1, a client with a timeout": {version: 1, gone: 10 * time.Minute, clientTimeout: 10 * time.Second},
	} {
		inLab(t, name, func(l lab) {
			var charged sync.Map
			host := memhost.Start(l, func(_ http.ResponseWriter, r *http.Request) {
				if _, twice := charged.LoadOrStore(r.Header.Get("Idempotency-Key"), true); twice {
					l.Error("a call has arrived twice")
				}
				wait.For(l.Context(), 50*time.Millisecond)
			})
			provider := effect.HTTP{URL: memhost.URL, Client: &http.Client{Transport: host.Transport(c.version), Timeout: c.clientTimeout}}
			w := l.startWorker(provider.Do, effect.Config{Repeat: c.repeat})
			l.within(time.Minute, yekbar.StateApplied, l.planMany("before", 16))

			host.Vanish(c.gone)
			back := time.Now().Add(c.gone)
			ids := l.planSteadily("after", 35)
			if c.gone > 0 {
				l.wantDestinationBlamed(w)
			}
			wait.For(l.Context(), time.Until(back.Add(40*time.Second)))

			// Without keys, the calls of the first second are unknown.
			if c.repeat == 0 {
				l.wantState(ids[0], yekbar.StateDead, yekbar.ReasonUnknown)
				ids = ids[2:]
			}
			l.within(0, yekbar.StateApplied, ids)
			must.Succeed(l, w.Health())
		})
	}
}

// silentUntil returns the call of an SDK that can't tell whether its request was sent.
func silentUntil(back time.Time) effect.DoFunc {
	return func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		if time.Now().After(back) {
			return nil, nil
		}
		<-ctx.Done()
		return nil, errors.New("rpc error: code = DeadlineExceeded")
	}
}

func TestRecoveryFromCallsWithoutAnAnswer(t *testing.T) {
	const gone = 20 * time.Minute

	inLab(t, "a few calls", func(l lab) {
		l.startWorker(silentUntil(time.Now().Add(gone)), effect.Config{Repeat: 23 * time.Hour})
		ids := l.planMany("", 10)

		wait.For(l.Context(), gone)
		l.within(time.Minute, yekbar.StateApplied, ids)
	})

	inLab(t, "enough calls for a self-pause", func(l lab) {
		w := l.startWorker(silentUntil(time.Now().Add(gone)), effect.Config{Repeat: 23 * time.Hour})
		ids := l.planMany("", 100)

		wait.For(l.Context(), gone)
		l.wantDestinationBlamed(w)
		l.within(time.Minute, yekbar.StateApplied, ids)
		must.Succeed(l, w.Health())
	})
}

// The last call hangs for its whole timeout, although the destination is back just after it began.
func TestACallThatHungIsRepeatedSoon(t *testing.T) {
	for name, effects := range map[string]int{"one call": 1, "in a self-pause": 30} {
		inLab(t, name, func(l lab) {
			mayBeLast := time.Now().Add(10 * time.Minute)
			lastHasEnded := make(chan struct{})
			var isBack atomic.Bool
			l.startWorker(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
				if isBack.Load() {
					return nil, nil
				}
				if time.Now().After(mayBeLast) && !isBack.Swap(true) {
					defer close(lastHasEnded)
				}
				<-ctx.Done()
				return nil, ctx.Err()
			}, effect.Config{Repeat: 23 * time.Hour})
			ids := l.planMany("", effects)

			<-lastHasEnded
			l.within(7*time.Second, yekbar.StateApplied, ids)
		})
	}
}

func TestTheTimeoutOfAClientStillLimitsItsRequests(t *testing.T) {
	for name, c := range map[string]struct {
		gone, addLater, want time.Duration
		kind                 string
	}{
		"no connection":           {gone: time.Hour, want: 4750 * time.Millisecond, kind: "not done"},
		"no end of the answer":    {want: 5 * time.Second, kind: "unclear"},
		"the copy gets more time": {addLater: 55 * time.Second, want: time.Minute, kind: "unclear"},
	} {
		inLab(t, name, func(l lab) {
			host := memhost.Start(l, func(w http.ResponseWriter, _ *http.Request) {
				w.(http.Flusher).Flush()
				<-l.Context().Done()
			})
			host.Vanish(c.gone)
			client := effect.HTTPClient(&http.Client{Transport: host.Transport(2), Timeout: 5 * time.Second})
			client.Timeout += c.addLater

			began := time.Now()
			_, err := post(l.Context(), client, memhost.URL, "order")
			var network net.Error
			timedOut := errors.As(err, &network) && network.Timeout()
			if took := time.Since(began); took != c.want || kindOf(err) != c.kind || !timedOut {
				l.Errorf("after %v the request is %q, want a timeout after %v, and %q: %v", took, kindOf(err), c.want, c.kind, err)
			}
		})
	}
}

// serveMailUntil is a mail server that falls silent at a step, such as a command.
func serveMailUntil(step string, conn net.Conn) {
	defer func() { _, _ = io.Copy(io.Discard, conn) }()
	replies := map[string]string{"greeting": "220", "EHLO": "250", "STARTTLS": "220", "MAIL": "250", "RCPT": "250", "DATA": "354", ".": "250"}

	lines := bufio.NewScanner(io.MultiReader(strings.NewReader("greeting\n"), conn))
	for lines.Scan() {
		command, _, _ := strings.Cut(lines.Text(), " ")
		if command == step {
			return
		}
		if code, ok := replies[command]; ok {
			_, _ = io.WriteString(conn, code+" ok\r\n")
		}
		if command == "STARTTLS" {
			return
		}
	}
}

func TestAMailServerThatFallsSilent(t *testing.T) {
	for step, want := range map[string]string{
		"dial": "unreachable", "greeting": "unreachable", "EHLO": "unreachable", "STARTTLS": "unreachable", "TLS": "unreachable",
		"MAIL": "unreachable", "RCPT": "not done", "DATA": "not done", ".": "unclear", "QUIT": kindOf(nil),
	} {
		inLab(t, step, func(l lab) {
			server := effect.SMTP{Addr: closedPort, From: "orders@shop.example", Encryption: effect.NoTLS}
			if strings.HasSuffix(step, "TLS") {
				server.Encryption = effect.StartTLS
			}
			server.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				if step == "dial" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				near, far := net.Pipe()
				go serveMailUntil(step, far)
				return near, nil
			}

			const timeout = 30 * time.Second
			ctx, cancel := context.WithTimeout(l.Context(), timeout)
			defer cancel()
			began := time.Now()
			err := server.SendRaw(ctx, []string{"ann@customer.example"}, []byte("Thanks\n"))
			if took := time.Since(began); took > timeout || kindOf(err) != want {
				l.Errorf("after %v the e-mail is %q, want %q: %v", took, kindOf(err), want, err)
			}
		})
	}
}
