package effect_test

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
)

// exchange lets send use a server that takes every e-mail. It returns the client's commands
// and the e-mails.
func exchange(t *testing.T, send func(effect.SMTP)) (commands, taken []string) {
	t.Helper()
	s, err := newMailStub(func(line, _ string) string {
		commands = append(commands, line)
		return mailAnswer(line)
	})
	if err != nil {
		t.Fatal(err)
	}
	send(s.mailer().server)
	if taken, err = s.stop(); err != nil {
		t.Fatal(err)
	}
	return commands, taken
}

// The password is sent after STARTTLS. No field adds a header, a recipient or a command.
func TestEmailKeepsTextAsText(t *testing.T) {
	e := effect.Email{
		To:      []string{"Änn <ann@customer.example>", `"bob> NOTIFY=NEVER"@customer.example`, "=?utf-8?q?x=0D=0ABcc=3A_eve=40customer.example?= <cy@customer.example>"},
		Subject: "رسید\r\nBcc: eve@customer.example\r\n\r\n" + strings.Repeat("long ", 300),
		Text:    "Thanks\n.\nRCPT TO:<eve@customer.example>\n" + strings.Repeat("ü", 2000) + "\n",
		Key:     "k>\r\nBcc: eve",
	}
	commands, taken := exchange(t, func(s effect.SMTP) {
		if err := s.Send(t.Context(), e); err != nil {
			t.Error(err)
		}
	})
	want := []string{
		"", "EHLO localhost", "STARTTLS", "EHLO localhost",
		"AUTH PLAIN " + base64.StdEncoding.EncodeToString([]byte("\x00orders@shop.example\x00secret")),
		"MAIL FROM:<orders@shop.example>", "RCPT TO:<ann@customer.example>", `RCPT TO:<"bob> NOTIFY=NEVER"@customer.example>`,
		"RCPT TO:<cy@customer.example>", "DATA", ".", "QUIT",
	}
	if !slices.Equal(commands, want) || len(taken) != 1 {
		t.Fatalf("the server got %d e-mails and %q, want one and %q", len(taken), commands, want)
	}
	m, err := mail.ReadMessage(strings.NewReader(taken[0]))
	if err != nil {
		t.Fatal(err)
	}
	subject, _ := new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject"))
	text, _ := io.ReadAll(quotedprintable.NewReader(m.Body))
	to, _ := m.Header.AddressList("To")
	if len(m.Header) != 8 || subject != e.Subject || string(text) != e.Text || len(to) != 3 || m.Header.Get("Message-Id") != "<k%3E%0D%0ABcc%3A+eve@shop.example>" {
		t.Errorf("the e-mail is:\n%s", taken[0])
	}
	for line := range strings.Lines(taken[0]) {
		if len(line) > 100 {
			t.Errorf("a line has %d bytes", len(line))
		}
	}
}

func TestEmailsThatAreNotSent(t *testing.T) {
	ann := []string{"ann@customer.example"}
	for name, c := range map[string]struct {
		email  effect.Email
		change func(*effect.SMTP)
		want   string
	}{
		"no recipient":              {effect.Email{}, nil, "permanent"},
		"a header in an address":    {effect.Email{To: []string{"ann@customer.example\r\nBcc: eve@customer.example"}}, nil, "permanent"},
		"two addresses in one":      {effect.Email{To: []string{"ann@customer.example, eve@customer.example"}}, nil, "permanent"},
		"a word longer than a line": {effect.Email{To: ann, Subject: strings.Repeat("x", 1000)}, nil, "permanent"},
		"no sender":                 {effect.Email{To: ann}, func(s *effect.SMTP) { s.From = "" }, "unreachable"},
		"an unknown certificate":    {effect.Email{To: ann}, func(s *effect.SMTP) { s.TLS = nil }, "unreachable"},
		"TLS begins too early":      {effect.Email{To: ann}, func(s *effect.SMTP) { s.Encryption = effect.ImplicitTLS }, "unreachable"},
	} {
		commands, _ := exchange(t, func(s effect.SMTP) {
			if c.change != nil {
				c.change(&s)
			}
			if err := s.Send(t.Context(), c.email); kindOf(err) != c.want || strings.Contains(err.Error(), "eve@") {
				t.Errorf("%s: the call is %q, want %q: %v", name, kindOf(err), c.want, err)
			}
		})
		if slices.ContainsFunc(commands, func(line string) bool { return strings.HasPrefix(line, "AUTH") || line == "DATA" }) {
			t.Errorf("%s: the server got %q", name, commands)
		}
	}
}

func TestEmailWithImplicitTLS(t *testing.T) {
	s, err := newMailStub(func(line, _ string) string { return mailAnswer(line) })
	if err != nil {
		t.Fatal(err)
	}
	m := s.mailer()
	if _, err := s.stop(); err != nil {
		t.Fatal(err)
	}
	client, server := net.Pipe()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.talk(tls.Server(server, s.tls.TLS))
	}()
	m.server.Encryption = effect.ImplicitTLS
	m.server.Dial = func(context.Context, string, string) (net.Conn, error) { return client, nil }
	_, err = m.send(t.Context(), someCall())
	<-ended
	if err != nil || len(s.taken) != 1 {
		t.Errorf("the server has %d e-mails: %v", len(s.taken), err)
	}
}

// The time ends while the server says nothing.
func TestEmailToASilentServer(t *testing.T) {
	for after, want := range map[string]string{"AUTH": "unreachable", "RCPT": "not done", ".": "unclear", "QUIT": "answer"} {
		ctx, cancel := context.WithCancel(t.Context())
		returned := make(chan struct{})
		s, err := newMailStub(func(line, _ string) string {
			if strings.HasPrefix(line, after) {
				cancel()
				<-returned
			}
			return mailAnswer(line)
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.mailer().send(ctx, someCall()); kindOf(err) != want {
			t.Errorf("after %q the call is %q, want %q: %v", after, kindOf(err), want, err)
		}
		close(returned)
		cancel()
		if _, err := s.stop(); err != nil {
			t.Error(err)
		}
	}
}

// If the second e-mail of a call is refused, the first one is not sent again.
func TestTwoEmailsInOneCall(t *testing.T) {
	s, err := newMailStub(func(line, to string) string {
		if to == "<bob@customer.example>" {
			return "451 try again later"
		}
		return mailAnswer(line)
	})
	if err != nil {
		t.Fatal(err)
	}
	l, server := newLab(t), s.mailer().server
	e := l.effect(func(ctx context.Context, _ *effect.Call) ([]byte, error) {
		if err := server.Send(ctx, effect.Email{To: []string{"ann@customer.example"}}); err != nil {
			return nil, err
		}
		return nil, server.Send(ctx, effect.Email{To: []string{"bob@customer.example"}})
	}, nil, effect.Config{})
	l.plan(e, order("o1"))
	l.run(e, "o1")
	l.wantState("o1", yekbar.StateDead, yekbar.ReasonUnknown)
	if taken, err := s.stop(); len(taken) != 1 || err != nil {
		t.Errorf("the server has %d e-mails: %v", len(taken), err)
	}
}

func TestARefusedHelloKeepsTheServersText(t *testing.T) {
	client, server := net.Pipe()
	go func() { // an error here changes the error of SendRaw
		defer server.Close()
		lines := textproto.NewConn(server)
		_ = lines.PrintfLine("220 ready")
		_, _ = lines.ReadLine()
		_ = lines.PrintfLine("421 4.7.0 localhost is not a full name")
	}()

	mail := effect.SMTP{From: "shop@shop.example", Dial: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
	err := mail.SendRaw(t.Context(), []string{"ann@customer.example"}, nil)
	if kindOf(err) != "unreachable" || !strings.Contains(err.Error(), "not a full name") || !strings.Contains(err.Error(), "SMTP.Hello") {
		t.Errorf("got %v, want the server's text and the setting", err)
	}
}
