package effect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"net/url"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

// An Email is a plain text in UTF-8. Its fields may come from a message: none of them can
// add a header or a recipient.
type Email struct {
	// To has one address in each element, such as "Ann <ann@customer.example>".
	To      []string
	Subject string
	Text    string
	// Key becomes the Message-ID, with the sender's domain. Set it to Call.Key: then a
	// person finds the e-mail in the server's log. Default: the server chooses.
	Key string
}

// maxLine is the longest line of an e-mail in bytes (RFC 5322, 2.1.1).
const maxLine = 998

// Send sends an e-mail. See [SMTP] for its errors.
func (s SMTP) Send(ctx context.Context, e Email) error {
	from, err := s.sender()
	if err != nil {
		return new(request).didNothing(ctx, fmt.Errorf("yekbar/effect: %w", err), Unreachable)
	}
	text, err := e.format(from)
	if err != nil {
		return new(request).didNothing(ctx, fmt.Errorf("yekbar/effect: the e-mail can't be sent: %w", err), yekbar.Permanent)
	}
	return s.SendRaw(ctx, e.To, text)
}

func (e Email) format(from *mail.Address) ([]byte, error) {
	recipients, err := parseRecipients(e.To)
	if err != nil {
		return nil, err
	}
	to := make([]string, len(recipients))
	for i, r := range recipients {
		to[i] = r.String()
	}
	headers := [][2]string{
		{"From", from.String()},
		{"To", strings.Join(to, ", ")},
		{"Subject", mime.QEncoding.Encode("utf-8", e.Subject)}, // also encodes line breaks
		{"Date", time.Now().Format(time.RFC1123Z)},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	}
	if e.Key != "" {
		domain := from.Address[strings.LastIndexByte(from.Address, '@'):]
		headers = append(headers, [2]string{"Message-ID", "<" + url.QueryEscape(e.Key) + domain + ">"})
	}
	var text bytes.Buffer
	for _, h := range headers {
		if err := writeHeader(&text, h[0], h[1]); err != nil {
			return nil, err
		}
	}
	text.WriteString("\r\n")
	body := quotedprintable.NewWriter(&text)
	_, err = io.WriteString(body, e.Text)
	err = errors.Join(err, body.Close())
	return text.Bytes(), err
}

// writeHeader writes a header, and folds it at spaces into lines of the usual length.
func writeHeader(text *bytes.Buffer, name, value string) error {
	const usualLine = 78
	text.WriteString(name + ":")
	line, first := len(name)+1, true
	for word := range strings.SplitSeq(value, " ") {
		if !first && word != "" && line+1+len(word) > usualLine {
			text.WriteString("\r\n")
			line = 0
		}
		text.WriteString(" " + word)
		line, first = line+1+len(word), false
		if line > maxLine {
			return fmt.Errorf("its header %s has a word that doesn't fit into a line of %d bytes", name, maxLine)
		}
	}
	text.WriteString("\r\n")
	return nil
}

func (s SMTP) sender() (*mail.Address, error) {
	from, err := mail.ParseAddress(s.From)
	if err != nil {
		return nil, fmt.Errorf("SMTP.From is no e-mail address: %w", err)
	}
	return from, nil
}

func parseRecipients(to []string) ([]*mail.Address, error) {
	if len(to) == 0 {
		return nil, errors.New("it has no recipient")
	}
	recipients := make([]*mail.Address, len(to))
	for i, text := range to {
		var err error
		if recipients[i], err = mail.ParseAddress(text); err != nil { // err would quote the payload
			return nil, fmt.Errorf("recipient %d is not one e-mail address", i+1)
		}
	}
	return recipients, nil
}

// envelope returns an address as SMTP's commands want it: without the name, and with
// the quotes that ParseAddress has removed.
func envelope(a *mail.Address) string {
	quoted := (&mail.Address{Address: a.Address}).String()
	return quoted[1 : len(quoted)-1]
}
