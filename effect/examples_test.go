package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/worker"
)

// perform runs a worker of the examples until no effect is planned any more. In a
// service it runs as long as the process.
func perform(store *memstore.Store, e *effect.Effect[*memstore.Tx]) {
	w, err := e.Worker(worker.Config{
		Concurrency: 1, // for the same output each time
		Backoff:     yekbar.Backoff{Min: time.Millisecond, Max: 10 * time.Millisecond},
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx, stop := context.WithTimeout(context.Background(), 20*time.Second)
	defer stop()
	go func() {
		defer stop()
		for wait.For(ctx, time.Millisecond) {
			if status, err := whole.Backend(store).CountHeld(ctx, e.Name()); err != nil || status.Parked == 0 {
				return
			}
		}
	}()
	if err := w.Run(ctx); err != nil {
		fmt.Println(err)
	}
}

// kindOf names what an error of a DoFunc says.
func kindOf(err error) string {
	switch {
	case err == nil:
		return "answer"
	case yekbar.IsPermanent(err):
		return "permanent"
	case effect.IsNotDone(err) && errors.Is(err, yekbar.ErrUnavailable):
		return "unreachable"
	case effect.IsNotDone(err):
		return "not done"
	}
	return "unclear"
}

func someCall() *effect.Call {
	return &effect.Call{Message: &yekbar.Message{ID: "order-1", Payload: []byte("ann@customer.example")}, Key: "k-1"}
}

// closedPort is an address where nothing listens.
const closedPort = "127.0.0.1:1"

// The example that sends e-mails knows when nothing was sent.
func TestExampleMailErrors(t *testing.T) {
	for _, c := range []struct{ after, answer, want string }{
		{"", "421 too many connections", "unreachable"},
		{"", "", "unreachable"},
		{"STARTTLS", "502 not implemented", "unreachable"},
		{"STARTTLS", "454 TLS is not available", "unreachable"},
		{"AUTH", "535 wrong password", "unreachable"},
		{"AUTH", "454 try again later", "unreachable"},
		{"AUTH", "", "unreachable"},
		{"EHLO", strings.Repeat("250-and so on\r\n", 100_000) + "250 ok", "unreachable"},
		{"MAIL", "553 this sender is not yours", "unreachable"},
		{"MAIL", "451 try again later", "unreachable"},
		{"MAIL", "530 authentication required", "unreachable"},
		{"RCPT", "530 authentication required", "unreachable"},
		{"RCPT", "451 try again later", "not done"},
		{"RCPT", "550 no such user", "permanent"},
		{"RCPT", "251 it will be forwarded", "answer"},
		{"RCPT", "", "not done"},
		{"DATA", "", "not done"},
		{"DATA", "451 try again later", "not done"},
		{"DATA", "554 no valid recipients", "permanent"},
		{".", "251 taken", "answer"},
		{".", "354 what?", "unclear"},
		{".", "no code", "unclear"},
		{".", "452 the disk is full", "not done"},
		{".", "554 this is spam", "permanent"},
		{".", "", "unclear"},
		{"QUIT", "", "answer"},
	} {
		s, err := newMailStub(func(line, _ string) string {
			if verb, _, _ := strings.Cut(line, " "); verb == c.after {
				return c.answer
			}
			return mailAnswer(line)
		})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.mailer().send(t.Context(), someCall())
		if kindOf(err) != c.want {
			t.Errorf("after the answer %.40q to %q the call is %q (%v), want %q", c.answer, c.after, kindOf(err), err, c.want)
		}
		if _, err := s.stop(); err != nil {
			t.Error(err)
		}
	}
	if _, err := newMailer("127.0.0.1", "1", "secret").send(t.Context(), someCall()); kindOf(err) != "unreachable" {
		t.Errorf("without a server the call is %q", kindOf(err))
	}
}
