package effect_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http/httptest"
	"net/smtp"
	"net/textproto"
	"strings"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// The mail server first refuses Ann's receipt for the moment, and takes it later. It
// takes Bob's receipt, but the connection breaks before it says so. Nobody knows
// whether Bob has got it, so it isn't sent again.
func Example_sendEmail() {
	busy := true
	server, err := newMailStub(func(line, to string) string {
		switch {
		case to == "<ann@customer.example>" && busy:
			busy = false
			return "451 try again later"
		case to == "<bob@customer.example>" && line == ".":
			return "" // closes the connection
		}
		return mailAnswer(line)
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	store := memstore.New() // in a service: pgxstore or sqlstore
	receipts, err := effect.New("send-receipt", store, server.mailer().send, nil, effect.Config{})
	if err != nil {
		fmt.Println(err)
		return
	}
	err = store.InTx(context.Background(), func(ctx context.Context, tx *memstore.Tx) error {
		for _, name := range []string{"ann", "bob"} {
			if err := receipts.Plan(ctx, tx, &yekbar.Message{ID: "receipt-" + name, Payload: []byte(name + "@customer.example")}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	perform(store, receipts)
	taken, err := server.stop()
	fmt.Println("e-mails taken by the server:", len(taken), err)
	for h, err := range store.Held(context.Background(), yekbar.HeldFilter{Consumer: receipts.Name()}) {
		fmt.Println("for a person to decide:", h.MessageID, h.Reason, err)
	}
	// Output:
	// e-mails taken by the server: 2 <nil>
	// for a person to decide: receipt-bob unknown <nil>
}

// A mailer sends receipts. The payload of each is the customer's address.
type mailer struct{ server effect.SMTP }

func newMailer(host, port, password string) mailer {
	return mailer{effect.SMTP{
		Addr: net.JoinHostPort(host, port),
		From: "Shop <orders@shop.example>",
		Auth: smtp.PlainAuth("", "orders@shop.example", password, host),
	}}
}

func (m mailer) send(ctx context.Context, c *effect.Call) ([]byte, error) {
	return nil, m.server.Send(ctx, effect.Email{
		To: []string{string(c.Payload)}, Subject: "Your receipt", Text: "Thank you!", Key: c.Key,
	})
}

// A mailStub is an SMTP server for one connection at a time.
type mailStub struct {
	net.Listener
	// answer returns the answer to a line of the client. The line is "" for the
	// greeting, and "." at the end of an e-mail. to is the recipient, once it is
	// known. If the answer is "", the connection is closed.
	answer func(line, to string) string
	taken  []string // e-mails that came to their end
	ended  chan error
	// tls is there for its certificate, which is valid for 127.0.0.1.
	tls *httptest.Server
}

func newMailStub(answer func(line, to string) string) (*mailStub, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s := &mailStub{Listener: l, answer: answer, ended: make(chan error, 1), tls: httptest.NewTLSServer(nil)}
	s.tls.Close()
	if err == nil {
		go func() { s.ended <- s.serve() }()
	}
	return s, err
}

// mailer returns a mailer that trusts the server's certificate.
func (s *mailStub) mailer() mailer {
	host, port, _ := net.SplitHostPort(s.Addr().String())
	m := newMailer(host, port, "secret")
	m.server.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
	m.server.TLS.RootCAs.AddCert(s.tls.Certificate())
	return m
}

// stop returns the e-mails that the server has taken.
func (s *mailStub) stop() (taken []string, err error) {
	err = s.Close()
	if ended := <-s.ended; !errors.Is(ended, net.ErrClosed) {
		err = errors.Join(err, ended)
	}
	return s.taken, err
}

func (s *mailStub) serve() error {
	for {
		conn, err := s.Accept()
		if err != nil {
			return err
		}
		s.talk(conn)
		if err := conn.Close(); err != nil {
			return err
		}
	}
}

// talk ends when the client closes the connection, or when there is no answer.
func (s *mailStub) talk(conn net.Conn) {
	c, to, line := textproto.NewConn(conn), "", ""
	for {
		answer := s.answer(line, to)
		if answer == "" || c.PrintfLine("%s", answer) != nil {
			return
		}
		if line == "STARTTLS" && strings.HasPrefix(answer, "220") {
			c = textproto.NewConn(tls.Server(conn, s.tls.TLS))
		}
		var err error
		if strings.HasPrefix(answer, "354") {
			var text []byte
			if text, err = c.ReadDotBytes(); err == nil {
				line, s.taken = ".", append(s.taken, string(text))
			}
		} else {
			line, err = c.ReadLine()
		}
		if err != nil {
			return
		}
		if address, ok := strings.CutPrefix(line, "RCPT TO:"); ok {
			to = address
		}
	}
}

// mailAnswer is what a server says if all is well.
func mailAnswer(line string) string {
	switch verb, _, _ := strings.Cut(line, " "); verb {
	case "", "STARTTLS":
		return "220 mail.example"
	case "EHLO":
		return "250-mail.example\r\n250-STARTTLS\r\n250 AUTH PLAIN"
	case "AUTH":
		return "235 welcome"
	case "DATA":
		return "354 go on"
	case "QUIT":
		return "221 bye"
	}
	return "250 ok"
}
