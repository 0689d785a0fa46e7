package nats

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// publishHeader publishes a message with a header that the Go client would not send as it is.
func (s *subscription) publishHeader(t *testing.T, line, payload string) {
	t.Helper()
	before := s.stored(t)
	conn := must.Get(net.Dial("tcp", s.js.Conn().ConnectedAddr()))
	defer conn.Close()

	header := "NATS/1.0\r\n" + line + "\r\n\r\n"
	must.Get(fmt.Fprintf(conn, "CONNECT {\"headers\":true,\"verbose\":false}\r\nHPUB %s %d %d\r\n%s%s\r\n",
		s.subject, len(header), len(header)+len(payload), header, payload))
	await.True(t, waitTimeout, "the stored message", func() bool { return s.stored(t) > before })
}

// The server adds the pin as the last header. The client library doesn't find it behind a line break.
func TestALineBreakInAHeaderHoldsNothingUp(t *testing.T) {
	t.Parallel()
	for name, line := range map[string]string{
		"in the value":       "Note: first line\r\nsecond line",
		"after the value":    "Note: one line\r\n",
		"after an older pin": "Nats-Pin-Id: passed on\r\nNote: one line\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSingleActive(t, servers.NATS(t), time.Hour)
			owner := s.openSource(t)

			// The first message brings the pin.
			for i, line := range []string{line, "Note: plain", line, "Note: plain"} {
				want := fmt.Sprint(i)
				s.publishHeader(t, line, want)
				d := receiveOne(t, owner)
				if got := must.Get(d.Message()).Payload; string(got) != want {
					t.Fatalf("the owner got message %s, want %s", got, want)
				}
				brokersuite.Ack(t, d)
			}
		})
	}
}

// The source never learns the ID of its first pin, because that ends before the source can ask.
func TestALineBreakHoldsNothingUpAfterALostPin(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), 3*time.Second)
	owner, wire := s.sourceThrough(t)
	receiving := wire.Arm(proxy.Fault{On: proxy.Contains("MSG.NEXT"), Do: proxy.Delay})
	received := receiveInBackground(t.Context(), owner)
	receiveFrom(t, receiving.Fired(), "a request")

	question := wire.Arm(proxy.Fault{On: proxy.Contains("CONSUMER.INFO"), Do: proxy.Delay, Delay: time.Hour})
	s.publishHeader(t, "Note: first line\r\nsecond line", "x")
	await.True(t, waitTimeout, "the delivery", func() bool { return s.info(t).NumAckPending > 0 })
	stream := must.Get(s.js.Stream(t.Context(), s.config.Stream))
	must.Succeed(t, stream.UnpinConsumer(t.Context(), s.config.Durable, "yekbar"))
	question.Release()

	must.Succeed(t, receiveFrom(t, received, "the message").err)
}

// watchForDrop returns a function that waits until the server has handled the request with which a
// standby has its ended requests dropped. The server does that in the background, and a message that
// comes sooner can still give the pin to an ended request. Asking for the consumer's state would drop the
// requests by itself. So the function repeats the standby's request, and waits for that answer.
func (s *subscription) watchForDrop(t *testing.T) (awaitDrop func()) {
	conn := s.js.Conn()
	requests := must.Get(conn.SubscribeSync("$JS.API.CONSUMER.MSG.NEXT." + s.config.Stream + "." + s.config.Durable))
	must.Succeed(t, conn.FlushTimeout(waitTimeout))

	return func() {
		for {
			m, err := requests.NextMsg(waitTimeout)
			must.Succeed(t, err)
			if bytes.Contains(m.Data, []byte(`"expires":1,`)) {
				must.Get(conn.Request(m.Subject, m.Data, waitTimeout))
				return
			}
		}
	}
}

// The server can give the pin to a request that has ended. That pin would last for an hour.
func TestAnIdleSourceLeavesNoPinBehind(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		handled int
		closes  bool
	}{
		"an owner closes":     {handled: 1, closes: true},
		"a standby closes":    {closes: true},
		"a standby is paused": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSingleActive(t, servers.NATS(t), time.Hour)
			idle := s.openSource(t)
			if test.handled > 0 {
				s.publish(t, test.handled)
				brokersuite.Ack(t, receiveOne(t, idle))
			}

			receiving, stop := context.WithCancel(t.Context())
			defer stop()
			received := receiveInBackground(receiving, idle)
			await.True(t, waitTimeout, "an open request", func() bool { return s.info(t).NumWaiting > 0 })
			awaitDrop := s.watchForDrop(t)
			stop()
			receiveFrom(t, received, "the end of Receive")
			if test.handled == 0 {
				awaitDrop()
			}
			if test.closes {
				brokersuite.CloseSource(t, idle)
			}

			s.publish(t, test.handled+1)
			wantNext(t, s.openSource(t), fmt.Sprint("m-", test.handled+1))
		})
	}
}
