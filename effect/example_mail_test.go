package effect_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/smtp"
	"net/textproto"
	"strings"
	"time"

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
	receipts, err := effect.New("send-receipt", store, mailer{server.Addr().String()}.send, nil, effect.Config{})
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
	fmt.Println("e-mails taken by the server:", taken, err)
	for h, err := range store.Held(context.Background(), yekbar.HeldFilter{Consumer: receipts.Name()}) {
		fmt.Println("for a person to decide:", h.MessageID, h.Reason, err)
	}
	// Output:
	// e-mails taken by the server: 2 <nil>
	// for a person to decide: receipt-bob unknown <nil>
}

// A mailer sends receipts over SMTP.
type mailer struct {
	server string // host and port
}

// send sends an e-mail. The server may deliver it once it has got the line with a
// single dot, which Close writes. If the connection ends before that, nothing is sent.
func (m mailer) send(ctx context.Context, c *effect.Call) ([]byte, error) {
	text := fmt.Sprintf("From: orders@shop.example\r\nTo: %s\r\nDate: %s\r\nMessage-ID: <%s@shop.example>\r\nSubject: Your receipt\r\n\r\nThank you!\r\n",
		c.Payload, time.Now().Format(time.RFC1123Z), c.Key)

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", m.server)
	if err != nil {
		return nil, effect.Unreachable(err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	host, _, _ := net.SplitHostPort(m.server) // Auth compares it with its own
	client, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, effect.Unreachable(err)
	}
	// Call client.StartTLS and client.Auth here. Their errors are Unreachable too.

	if err = client.Mail("orders@shop.example"); err != nil {
		return nil, effect.Unreachable(err) // up to here, every e-mail is the same
	}
	if err = client.Rcpt(string(c.Payload)); err != nil {
		return nil, refused(err)
	}
	mail, err := client.Data()
	if err != nil {
		return nil, refused(err)
	}
	if _, err = io.WriteString(mail, text); err != nil {
		return nil, refused(err)
	}
	err = mail.Close()
	if errors.As(err, new(*textproto.Error)) {
		return nil, refused(err) // the server answered, and didn't take it
	}
	if err == nil {
		_ = client.Quit() // its error says nothing about the e-mail
	}
	return nil, err // without an answer, the e-mail may be on its way
}

// refused returns the error of an e-mail that was certainly not sent. Codes from 500
// say that the server will never take it. But 530 asks for a login, whatever the e-mail.
func refused(err error) error {
	var answer *textproto.Error
	switch {
	case !errors.As(err, &answer) || answer.Code < 500:
		return effect.NotDone(err)
	case answer.Code == 530:
		return effect.Unreachable(err)
	}
	return yekbar.Permanent(err)
}

// A mailStub is an SMTP server for one connection at a time.
type mailStub struct {
	net.Listener
	// answer returns the answer to a line of the client. The line is "" for the
	// greeting, and "." at the end of an e-mail. to is the recipient, once it is
	// known. If the answer is "", the connection is closed.
	answer func(line, to string) string
	taken  int // e-mails that came to their end
	ended  chan error
}

func newMailStub(answer func(line, to string) string) (*mailStub, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s := &mailStub{Listener: l, answer: answer, ended: make(chan error, 1)}
	if err == nil {
		go func() { s.ended <- s.serve() }()
	}
	return s, err
}

// stop returns how many e-mails the server has taken.
func (s *mailStub) stop() (taken int, err error) {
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
		s.talk(textproto.NewConn(conn))
		if err := conn.Close(); err != nil {
			return err
		}
	}
}

// talk ends when the client closes the connection, or when there is no answer.
func (s *mailStub) talk(c *textproto.Conn) {
	to, line := "", ""
	for {
		answer := s.answer(line, to)
		if answer == "" || c.PrintfLine("%s", answer) != nil {
			return
		}
		var err error
		if strings.HasPrefix(answer, "354") {
			_, err = c.ReadDotBytes()
			line = "."
			s.taken++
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
	switch line {
	case "":
		return "220 mail.example"
	case "DATA":
		return "354 go on"
	case "QUIT":
		return "221 bye"
	}
	return "250 ok"
}
