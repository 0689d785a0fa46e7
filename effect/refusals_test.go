package effect_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/worker"
)

// answering returns a destination in memory, which chooses the status by the effect's ID.
func answering(retryAfter string, status func(id string) int) effect.HTTP {
	return effect.HTTP{URL: "http://" + closedPort, Client: &http.Client{Transport: transportFunc(func(r *http.Request) (*http.Response, error) {
		body, err := io.ReadAll(r.Body)
		wait.For(r.Context(), 10*time.Millisecond)
		return &http.Response{StatusCode: status(strings.TrimPrefix(string(body), "card of ")), Header: http.Header{"Retry-After": {retryAfter}}}, err
	})}}
}

// start runs a worker with the defaults until the test ends.
func (l lab) start(do effect.DoFunc, c effect.Config) *worker.Worker {
	w, err := l.effect(do, nil, c).Worker(worker.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		l.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- w.Run(l.Context()) }()
	l.Cleanup(func() {
		if err := <-ended; err != nil {
			l.Error(err)
		}
	})
	return w
}

func TestEffectsOutliveARefusalOfAllCalls(t *testing.T) {
	for _, c := range []struct {
		status     int
		retryAfter string
		rate       float64
		ownFunc    bool
	}{{429, "2", 5, false}, {429, "", 5, false}, {429, "0", 5, false}, {429, "", 0, false}, {401, "", 0, false}, {403, "", 0, false}, {401, "", 0, true}} {
		inLab(t, fmt.Sprint(c), func(l lab) {
			var calls atomic.Int32
			ids, repaired := l.planMany("o", 15), time.Now().Add(15*time.Minute)
			h := answering(c.retryAfter, func(string) int {
				if calls.Add(1) > 5 && time.Now().Before(repaired) {
					return c.status
				}
				return http.StatusOK
			})
			do := h.Do
			if c.ownFunc {
				do = func(ctx context.Context, _ *effect.Call) ([]byte, error) {
					if status, err := post(ctx, effect.HTTPClient(h.Client), h.URL, "x"); status != c.status {
						return nil, err
					}
					return nil, effect.NotDone(errors.New("the key has expired"))
				}
			}
			l.start(do, effect.Config{Rate: c.rate})
			wait.For(l.Context(), time.Until(repaired))
			if r, err := l.store.ReadRate(l.Context(), name); err != nil || r.PausedUntil.IsZero() != (c.rate == 0) || calls.Load() > 500 {
				l.Errorf("%d calls, and a shared pause until %v; %v", calls.Load(), r.PausedUntil, err)
			}
			l.within(6*time.Minute, yekbar.StateApplied, ids)
		})
	}
}

func TestRepeatsOfOldEffectsPauseNoWorker(t *testing.T) {
	testrun.Large(t)
	for status, want := range map[int]yekbar.State{422: yekbar.StateParked, 500: yekbar.StateParked, 403: yekbar.StateDead, 404: yekbar.StateDead} {
		inLab(t, fmt.Sprint(status), func(l lab) {
			var bad []string
			for i := range 3 {
				bad = append(bad, l.planMany(fmt.Sprint("bad", i), 10)...)
				l.planMany(fmt.Sprint("good", i), 30)
			}
			h := answering("", func(id string) int {
				if strings.HasPrefix(id, "bad") {
					return status
				}
				return http.StatusOK
			})
			workers := []*worker.Worker{l.start(h.Do, effect.Config{Repeat: 23 * time.Hour})}
			wait.For(l.Context(), 15*time.Minute)
			workers = append(workers, l.start(h.Do, effect.Config{Repeat: 23 * time.Hour})) // it sees only repeats
			wait.For(l.Context(), 10*time.Minute)
			for _, w := range workers {
				if err := w.Health(); err != nil || w.Stats().Pauses > 0 {
					l.Errorf("%d pauses: %v", w.Stats().Pauses, err)
				}
			}
			if got := fmt.Sprint(workers[0].Warnings()); strings.Contains(got, "Statuses") != (status == 422) {
				l.Errorf("the warnings are %s", got)
			}
			l.within(time.Second, want, bad)
			l.within(2*time.Second, yekbar.StateApplied, l.planMany("new", 1))
		})
	}
}

// refusingMail sends e-mails to a server in memory, which gives this reply to a command.
func refusingMail(command, reply string) effect.DoFunc {
	return func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		stub := &mailStub{answer: func(line, _ string) string {
			if strings.HasPrefix(line, command) {
				return reply
			}
			return mailAnswer(line)
		}}
		s := effect.SMTP{Addr: closedPort, From: "orders@shop.example", Encryption: effect.NoTLS}
		s.Dial = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go stub.talk(server)
			return client, nil
		}
		return nil, s.Send(ctx, effect.Email{To: []string{"ann@customer.example"}})
	}
}

func TestWhoseFaultARefusedEmailIs(t *testing.T) {
	for _, c := range []struct{ command, reply, want string }{
		{"RCPT", "553 5.7.1 Sender address rejected", "unreachable"},
		{"RCPT", "553 5.7.1 <orders@shop.example>: Sender address rejected: not owned by user shop", "unreachable"},
		{"RCPT", "550 5.1.0 <orders@shop.example>: Sender address rejected: User unknown", "unreachable"},
		{"RCPT", "450 4.1.8 Domain not found", "unreachable"},
		{"RCPT", "504 5.5.2 <localhost>: Helo command rejected: need fully-qualified hostname", "unreachable"},
		{"RCPT", "550-Verification failed for <orders@shop.example>\r\n550 Sender verify failed", "unreachable"},
		{"DATA", "535 wrong password", "unreachable"},
		{"RCPT", "554 5.7.1 <orders@shop.example>: Sender address rejected: Access denied", "not done"},
		{"RCPT", "554 5.7.1 <ann@customer.example>: Relay access denied", "not done"},
		{"RCPT", "454 4.7.1 <ann@customer.example>: Relay access denied", "not done"},
		{"RCPT", "550 relay not permitted", "not done"},
		{"RCPT", "554 5.7.1 Service unavailable", "not done"},
		{"RCPT", "421 shutting down", "not done"},
		{"DATA", "550 5.4.5 Daily limit exceeded", "not done"},
		{".", "550 5.7.60 Client does not have permissions", "not done"},
		{".", "554 Message rejected: Email address is not verified", "not done"},
		{".", "452 4.3.1 Insufficient system storage", "not done"},
		{".", "554 5.7.1 Spam message rejected", "permanent"},
		{".", "552 5.3.4 Message too big", "permanent"},
		{"RCPT", "550 5.1.1 <ann@customer.example>: Recipient address rejected: User unknown in relay recipient table", "permanent"},
		{"RCPT", `550 <"a>: Sender address rejected"@customer.example>: no such user`, "permanent"},
		{"RCPT", "550 no mailbox sender@relay.example", "permanent"},
	} {
		inLab(t, c.reply, func(l lab) {
			send := refusingMail(c.command, c.reply)
			if _, err := send(l.Context(), nil); kindOf(err) != c.want {
				l.Errorf("the call is %s, want %s", kindOf(err), c.want)
			}
			l.planMany("o", 1)
			began := time.Now()
			l.runUntil(l.effect(send, nil, effect.Config{}), worker.Config{MaxAttempts: 2}, func() bool { return time.Since(began) > time.Second })
			if dead := l.state("o0") == yekbar.StateDead; dead != (c.want == "permanent") {
				l.Errorf("the e-mail is %s", l.state("o0"))
			}
		})
	}
}

func TestAWorkerSaysWhyItsDestinationIsUnreachable(t *testing.T) {
	for want, do := range map[string]effect.DoFunc{
		"401 Unauthorized": answering("", func(string) int { return http.StatusUnauthorized }).Do,
		"SMTP 553 5.7.1":   refusingMail("MAIL", "553 5.7.1 s3cr3t"),
		"name lookup": func(context.Context, *effect.Call) ([]byte, error) {
			return nil, effect.Unreachable(&net.DNSError{Name: "s3cr3t"})
		},
	} {
		inLab(t, want, func(l lab) {
			l.planMany("o", 1)
			l.start(do, effect.Config{})
			wait.For(l.Context(), time.Minute)
			rows, err := l.store.LastMinutes(l.Context(), time.Minute, time.Time{})
			if got := fmt.Sprint(rows); err != nil || !strings.Contains(got, want) || strings.Contains(got, "s3cr3t") {
				l.Errorf("the worker reports %s; %v", got, err)
			}
		})
	}
}
