package send_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/smtp"
	"net/textproto"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

// Receipt is an order with the customer's address.
type Receipt struct {
	Order
	Email string `json:"email"`
}

func sendReceipt(server effect.SMTP) effect.DoFunc {
	return func(ctx context.Context, call *effect.Call) ([]byte, error) {
		var r Receipt
		if err := json.Unmarshal(call.Payload, &r); err != nil {
			return nil, yekbar.Permanent(err)
		}
		return nil, server.Send(ctx, effect.Email{
			To:      []string{r.Email},
			Subject: "Your receipt",
			Text:    fmt.Sprintf("You have ordered %d units of %s.", r.Units, r.SKU),
			Key:     call.Key,
		})
	}
}

func TestEmail(t *testing.T) {
	t.Parallel()
	shop := newShop(t)
	app, source := shop.Service()
	const host, password = "127.0.0.1", "secret"
	port, taken := startMailServer(t)

	server := effect.SMTP{
		Addr: net.JoinHostPort(host, port),
		From: "Shop <orders@shop.example>",
		Auth: smtp.PlainAuth("", "orders@shop.example", password, host),
	}
	server.Encryption = effect.NoTLS

	receipts := app.Effect("send-receipt", sendReceipt(server), nil)

	handle := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, r Receipt) error {
		if err := takeStock(ctx, tx, m, r.Order); err != nil {
			return err
		}
		return receipts.PlanJSON(ctx, tx, "", r)
	}
	app.Consume("inventory", source, yekbar.JSON(handle))

	shop.Start(app)
	for range 2 {
		shop.Send("order-1", `{"sku": "tea", "units": 2, "email": "ann@customer.example"}`)
	}
	awaitText(t, taken, "You have ordered 2 units of tea.")
	shop.Send("order-2", `{"sku": "tea", "units": 1, "email": "bob@customer.example"}`)
	awaitText(t, shop.Log, "reason=unknown")
	if n := strings.Count(taken.String(), "Subject:"); n != 2 {
		t.Errorf("the server has taken %d e-mails, want one for Ann and one for Bob", n)
	}
}

// startMailServer starts a server that takes every e-mail, but doesn't confirm those for Bob.
func startMailServer(t *testing.T) (port string, taken *manual.Output) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	_, port, err = net.SplitHostPort(listener.Addr().String())
	check(t, err)

	taken = &manual.Output{}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			takeMail(textproto.NewConn(conn), taken)
			conn.Close()
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return port, taken
}

func takeMail(c *textproto.Conn, taken io.Writer) {
	replies := map[string]string{
		"EHLO": "250-mail.example\r\n250 AUTH PLAIN",
		"AUTH": "235 welcome",
		"MAIL": "250 ok",
		"RCPT": "250 ok",
		"DATA": "354 go on",
		"QUIT": "221 bye",
	}
	for reply := "220 mail.example"; c.PrintfLine("%s", reply) == nil; {
		if reply == replies["DATA"] {
			text, err := io.ReadAll(io.TeeReader(c.DotReader(), taken))
			if err != nil || strings.Contains(string(text), "bob@") {
				return
			}
			reply = "250 ok"
			continue
		}

		line, err := c.ReadLine()
		if err != nil {
			return
		}
		verb, _, _ := strings.Cut(line, " ")
		reply = replies[verb]
	}
}
