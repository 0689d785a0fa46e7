package effect

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/smtp"
	"net/textproto"
	"time"

	"github.com/yekbar-go/yekbar"
)

// SMTP sends e-mails in a DoFunc. Its errors say what is known, so return them as they are:
//
//   - [Unreachable]: the connection, TLS, the greeting, the login or the sender failed, at
//     whichever step the server says so. So would all e-mails.
//   - [NotDone]: the server refused this e-mail for the moment, or the connection ended
//     before the e-mail did. A refusal that may concern all e-mails, such as "relay access
//     denied", costs attempts only after a later e-mail was sent.
//   - yekbar.Permanent: the server will never take it, or an address is not valid.
//   - any other error: the server got the whole e-mail and didn't answer, or the call has
//     sent something else before.
//
// If the server refuses one recipient, nobody gets the e-mail. Each e-mail has a connection
// of its own. An SMTP is safe for concurrent use.
type SMTP struct {
	// Addr is the server's host and port, such as "mail.shop.example:587".
	Addr string
	// From is the sender, such as "Shop <orders@shop.example>".
	From string
	// Auth logs in, for example smtp.PlainAuth with the host of Addr. Default: no login.
	Auth smtp.Auth
	// Encryption says when TLS begins. Default: StartTLS.
	Encryption Encryption
	// TLS configures the encryption. Default: the certificate must be valid for the host of Addr.
	TLS *tls.Config
	// Hello is the name that this machine gives the server. Default: "localhost".
	Hello string
	// Dial connects to the server. Default: that of a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Encryption says how the connection to a mail server is encrypted.
type Encryption uint8

const (
	StartTLS    Encryption = iota // after the greeting, as on port 587; nothing is sent if the server can't
	ImplicitTLS                   // from the first byte, as on port 465
	NoTLS                         // for a server on the same machine
)

const (
	// maxReplies is how many bytes the server may send for one e-mail. It usually sends
	// a few thousand, most of them for TLS.
	maxReplies = 1 << 20
	// quitTimeout limits the goodbye, which says nothing about the e-mail.
	quitTimeout = time.Second
)

// SendRaw sends a complete e-mail, with its headers, to the addresses in to. Use it for
// HTML and attachments, with a library that builds the text. It doesn't check the text.
func (s SMTP) SendRaw(ctx context.Context, to []string, text []byte) error {
	sending := &request{client: s.Addr}
	enter(ctx, sending, nil)
	mark, err := s.deliver(ctx, to, text)
	if err != nil {
		err = fmt.Errorf("yekbar/effect: mail server %s: %w", s.Addr, err)
	}
	if mark != nil {
		return sending.didNothing(ctx, err, mark)
	}
	sending.status.Store(delivered)
	return err
}

// deliver returns a mark for its error if the e-mail was certainly not sent. The server may
// deliver it once it has got the line with a single dot (RFC 5321, 4.1.1.10).
func (s SMTP) deliver(ctx context.Context, to []string, text []byte) (mark func(error) error, err error) {
	recipients, err := parseRecipients(to)
	if err != nil {
		return yekbar.Permanent, err
	}
	dial := s.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", s.Addr)
	if err != nil {
		return Unreachable, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer func() {
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("%v: %w", context.Cause(ctx), err) //nolint:errorlint // the cause must not change what err means
		}
	}()
	client, err := s.begin(&limitedConn{conn, maxReplies})
	if err != nil {
		return Unreachable, err
	}
	for i, r := range recipients {
		if err := client.Rcpt(envelope(r)); err != nil {
			return markOfRefusal(err, false), fmt.Errorf("recipient %d: %w", i+1, err)
		}
	}
	data, err := client.Data()
	if err == nil {
		_, err = data.Write(text)
	}
	if err != nil {
		return markOfRefusal(err, false), fmt.Errorf("DATA: %w", err)
	}
	switch err := data.Close(); { // writes the dot
	case replyOf(err).Code >= 400:
		return markOfRefusal(err, true), fmt.Errorf("the e-mail was refused: %w", err)
	case err != nil && replyOf(err).Code/100 != 2:
		return nil, fmt.Errorf("the e-mail was sent, and not confirmed: %w", err)
	}
	if conn.SetDeadline(time.Now().Add(quitTimeout)) == nil {
		_ = client.Quit() // the server has accepted the e-mail, so an error changes nothing
	}
	return nil, nil
}

// begin takes the steps that are the same for every e-mail.
func (s SMTP) begin(conn net.Conn) (*smtp.Client, error) {
	from, err := s.sender()
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(s.Addr)
	config := cmp.Or(s.TLS, &tls.Config{}).Clone()
	config.ServerName = cmp.Or(config.ServerName, host)
	if s.Encryption == ImplicitTLS {
		conn = tls.Client(conn, config)
	}
	client, err := smtp.NewClient(conn, host)
	if err != nil {
		return nil, fmt.Errorf("greeting: %w", err)
	}
	if err := s.sayHello(client); err != nil {
		return nil, err
	}
	if s.Encryption != ImplicitTLS && s.Encryption != NoTLS {
		if err := client.StartTLS(config); err != nil {
			return nil, fmt.Errorf("STARTTLS (see SMTP.Encryption and SMTP.TLS): %w", err)
		}
	}
	if s.Auth != nil {
		if err := client.Auth(s.Auth); err != nil {
			return nil, fmt.Errorf("login: %w", err)
		}
	}
	if err := client.Mail(envelope(from)); err != nil {
		return nil, fmt.Errorf("sender: %w", err)
	}
	return client, nil
}

// sayHello gives the server this machine's name. If the server refuses EHLO, net/smtp drops that
// reply and tries HELO. By then a server that has answered 421 has hung up, so the reply is recorded.
func (s SMTP) sayHello(client *smtp.Client) error {
	var replies bytes.Buffer
	client.Text.R = bufio.NewReader(io.TeeReader(client.Text.R, &replies))

	name := cmp.Or(s.Hello, "localhost")
	err := client.Hello(name)
	if err == nil {
		return nil
	}

	_, _, refusal := textproto.NewReader(bufio.NewReader(&replies)).ReadResponse(250)
	if replyOf(err).Code == 0 && replyOf(refusal).Code != 0 {
		err = refusal
	}
	return fmt.Errorf("greeting as %q (SMTP.Hello sets that name): %w", name, err)
}

// A limitedConn ends a server that talks without end: net/smtp would keep all of it.
type limitedConn struct {
	net.Conn
	left int
}

func (c *limitedConn) Read(p []byte) (int, error) {
	if c.left <= 0 {
		return 0, fmt.Errorf("the server sent more than %d bytes", maxReplies)
	}
	n, err := c.Conn.Read(p)
	c.left -= n
	return n, err
}
