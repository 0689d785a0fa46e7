package demo

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/emersion/go-smtp"

	"github.com/yekbar-go/yekbar/effect"
)

func startMailServer(t *testing.T) (*mailServer, *mailClient) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := newMailServer()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Close(); err != nil && !errors.Is(err, smtp.ErrServerClosed) {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return s, &mailClient{l.Addr().String(), func() {}}
}

// The server has accepted a mail, but the client doesn't get the reply.
func TestMailServerLosesReplies(t *testing.T) {
	t.Parallel()
	s, client := startMailServer(t)
	lost, awaited := 0, 0
	client.during = func() { awaited++ }
	for i := range 2 * lostReplyEvery {
		if err := client.send(t.Context(), fmt.Sprint("key", i), fmt.Sprint("é ", i)); err != nil {
			lost++
			if effect.IsNotDone(err) {
				t.Errorf("the mail was sent, but the error says that it was not: %v", err)
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if lost != 2 || awaited != 2*lostReplyEvery || len(s.mails) != 2*lostReplyEvery || len(s.mails["é 7"]) != 1 || s.mails["é 7"][0] != "<key7@shop.example>" {
		t.Errorf("%d of %d replies were lost; the server has %v", lost, awaited, s.mails)
	}
}

// A mail counts only when its end has arrived.
func TestMailServerDropsHalfAMail(t *testing.T) {
	t.Parallel()
	s, client := startMailServer(t)
	half, err := smtp.Dial(client.address)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(half.Mail("shop@shop.example", nil), half.Rcpt("customer@customer.example", nil))
	w, dataErr := half.Data()
	if dataErr == nil {
		_, dataErr = fmt.Fprint(w, receipt("key", "1"))
	}
	if err = errors.Join(err, dataErr, half.Close()); err != nil {
		t.Fatal(err)
	}
	if err := client.send(t.Context(), "key2", "2"); err != nil {
		t.Fatal(err)
	}
	if err := s.Shutdown(t.Context()); err != nil { // it has read all it has got
		t.Fatal(err)
	}
	if len(s.mails) != 1 {
		t.Errorf("the server has %v", s.mails)
	}
}
