package demo

import (
	"bytes"
	"context"
	"net"
	"net/url"
	"strings"

	"github.com/yekbar-go/yekbar/effect"
)

// A mailClient sends receipts.
type mailClient struct {
	address string // HOST:PORT
	during  func() // called when the server has got a mail, and has not replied
}

// send sends a receipt. An error means that it may have been sent, unless the
// package effect has made the error.
func (c *mailClient) send(ctx context.Context, key, invoice string) error {
	server := effect.SMTP{
		Addr: c.address, From: "shop@shop.example", Encryption: effect.NoTLS,
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return &awaitingConn{Conn: conn, awaiting: c.during}, err
		},
	}
	return server.SendRaw(ctx, []string{"customer@customer.example"}, []byte(receipt(key, invoice)))
}

// receipt returns the text of a mail.
func receipt(key, invoice string) string {
	return strings.Join([]string{
		"From: shop@shop.example",
		"To: customer@customer.example",
		"Subject: Your receipt",
		"Message-ID: <" + key + "@shop.example>",
		orderHeader + ": " + url.PathEscape(invoice),
		"Content-Type: text/plain; charset=utf-8",
		"",
		"Thank you for your order " + invoice + ".",
		"",
	}, "\r\n")
}

// An awaitingConn calls awaiting when it has written the end of a mail. A receipt is short
// enough for a single write.
type awaitingConn struct {
	net.Conn
	awaiting func()
}

func (c *awaitingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err == nil && bytes.HasSuffix(p, []byte("\r\n.\r\n")) {
		c.awaiting()
	}
	return n, err
}
