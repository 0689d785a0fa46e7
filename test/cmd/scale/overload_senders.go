package main

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An answer is what a sender knows of its request.
type answer uint8

const (
	unanswered answer = iota // the sender still waits, has given up, or found no free connection
	accepted
	refused
)

// mostOpen limits the open requests, so that the senders stay within the usual limits on files and ports.
const mostOpen = 10_000

// patience returns how long a sender waits for its answer.
func (d door) patience() time.Duration {
	if d == webhookDoor || d == limitedPushDoor {
		return 15 * time.Second // the least that Standard Webhooks recommends
	}
	return 5 * time.Second
}

func orderBody(number int) []byte {
	return fmt.Appendf(nil, `{"id": "%d", "type": "order.placed", "note": "%s"}`, number, payload)
}

// An httpSender posts requests with HTTP/1.1. It shares the processors with the service, so it
// does without http.Client, which has two more goroutines for each connection.
type httpSender struct {
	address  string
	patience time.Duration
	idle     chan *connection
}

type connection struct {
	*net.TCPConn
	answers   *bufio.Reader
	idleSince time.Time
}

// longestIdle is well below the time after which the service closes an idle connection.
const longestIdle = 5 * time.Second

func (s *site) newHTTPSender(address string, patience time.Duration) *httpSender {
	h := &httpSender{address: address, patience: patience, idle: make(chan *connection, 1000)}
	s.Cleanup(func() {
		for len(h.idle) > 0 {
			(<-h.idle).hangUp()
		}
	})
	return h
}

func (h *httpSender) send(number int) answer {
	deadline := time.Now().Add(h.patience)
	c, err := h.connect(deadline)
	if err != nil {
		return unanswered
	}

	response, err := c.post(number, deadline) //nolint:bodyclose // post has read and closed the body
	if err != nil {
		c.hangUp()
		return unanswered
	}
	h.putBack(c, response.Close)

	if response.StatusCode != http.StatusNoContent {
		return refused
	}
	return accepted
}

func (h *httpSender) connect(deadline time.Time) (*connection, error) {
	if c := h.takeIdle(); c != nil {
		return c, nil
	}

	conn, err := (&net.Dialer{Deadline: deadline}).Dial("tcp", h.address)
	if err != nil {
		return nil, err
	}
	return &connection{TCPConn: conn.(*net.TCPConn), answers: bufio.NewReaderSize(conn, 512)}, nil
}

func (h *httpSender) takeIdle() *connection {
	for {
		select {
		case c := <-h.idle:
			if time.Since(c.idleSince) < longestIdle {
				return c
			}
			c.hangUp()
		default:
			return nil
		}
	}
}

func (h *httpSender) putBack(c *connection, closedByServer bool) {
	if !closedByServer {
		c.idleSince = time.Now()
		select {
		case h.idle <- c:
			return
		default:
		}
	}
	c.hangUp()
}

// post sends a request that suits every door. It returns the response without its body.
func (c *connection) post(number int, deadline time.Time) (*http.Response, error) {
	body, now := orderBody(number), time.Now().Unix()
	signature := hmac.New(sha256.New, []byte(webhookKey))
	signature.Write(fmt.Appendf(nil, "%d.%s", now, body))

	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	_, err := fmt.Fprintf(c, "POST /orders HTTP/1.1\r\nHost: shop\r\nContent-Type: application/json\r\nContent-Length: %d\r\n"+
		"Idempotency-Key: %d\r\nStripe-Signature: t=%d,v1=%x\r\n\r\n%s", len(body), number, now, signature.Sum(nil), body)
	if err != nil {
		return nil, err
	}

	response, err := http.ReadResponse(c.answers, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response, err
}

// hangUp resets the connection. After an orderly close, its port would stay taken for a minute.
func (c *connection) hangUp() {
	_ = c.SetLinger(0) // fails only if the connection has ended
	_ = c.Close()
}

// startMosquitto starts a server with Mosquitto's own limits, and returns its URL.
func (s *site) startMosquitto() string {
	stock := map[string]string{"max_queued_messages": "1000", "autosave_interval": "1800"}
	server, err := servers.Start(s.ctx, servers.KindMosquitto, servers.Options{Settings: stock})
	s.check(err)
	s.Cleanup(func() { s.fail(server.Close()) })
	return server.URL()
}

// newMQTTSender returns a function that publishes one message with QoS 1.
func (s *site) newMQTTSender(url string) func(number int) answer {
	publisher, err := mqttbroker.OpenPublisher(s.ctx, url)
	s.check(err)
	s.Cleanup(func() { s.fail(publisher.Close(context.WithoutCancel(s.ctx))) })

	return func(number int) answer {
		ctx, cancel := context.WithTimeout(s.ctx, mqttDoor.patience())
		defer cancel()

		err := publisher.Publish(ctx, []*yekbar.Message{{ID: strconv.Itoa(number), Topic: ordersTopic, Payload: orderBody(number)}})
		switch {
		case err == nil:
			return accepted
		case ctx.Err() != nil:
			return unanswered
		}
		return refused
	}
}
