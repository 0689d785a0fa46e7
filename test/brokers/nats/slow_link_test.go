package nats

import (
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A large message is allowed by a stock server, and takes 23 s on the slow link. That is longer than
// the time for a confirmation, for heartbeats and for pings.
const (
	bytesPerTenth = 4_000
	slowPayload   = 230 * bytesPerTenth
)

// behindSlowLink returns the subscription on a connection that carries 40 kB/s in each direction.
func (s *subscription) behindSlowLink(t *testing.T) *subscription {
	t.Helper()
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	var running sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})

	carry := func(to, from net.Conn) {
		defer to.Close()
		buffer := make([]byte, bytesPerTenth)
		for range time.Tick(time.Second / 10) {
			n, err := from.Read(buffer)
			if _, writeErr := to.Write(buffer[:n]); err != nil || writeErr != nil {
				return
			}
		}
	}
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", s.js.Conn().ConnectedAddr())
			if err != nil {
				client.Close()
				return
			}
			running.Go(func() { carry(server, client) })
			running.Go(func() { carry(client, server) })
		}
	})

	slow := *s
	slow.js = connectNATS(t, strings.Replace(s.js.Conn().ConnectedUrl(), s.js.Conn().ConnectedAddr(), listener.Addr().String(), 1))
	return &slow
}

// smallLargeSmall returns three messages. The answers for the small ones wait behind the large one.
func (s *subscription) smallLargeSmall() []*yekbar.Message {
	return []*yekbar.Message{
		{ID: "before", Topic: s.subject},
		{ID: "large", Topic: s.subject, Payload: make([]byte, slowPayload)},
		{ID: "after", Topic: s.subject},
	}
}

func TestALargeMessageIsPublishedOverASlowLink(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSubscription(t, servers.NATS(t), time.Hour)
	must.Succeed(t, s.behindSlowLink(t).publisher(t).Publish(t.Context(), s.smallLargeSmall()))
}

func TestALargeMessageIsReceivedOverASlowLink(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, create := range map[string]func(testing.TB, string, time.Duration) *subscription{
		"shared":        newSubscription,
		"single_active": newSingleActive,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := create(t, servers.NATS(t), time.Hour)
			must.Succeed(t, s.publisher(t).Publish(t.Context(), s.smallLargeSmall()))

			slow := s.behindSlowLink(t)
			source := slow.openSource(t)
			for got := 0; got < 3; {
				deliveries, err := source.Receive(t.Context(), 10)
				must.Succeed(t, err)
				brokersuite.Ack(t, deliveries...)
				got += len(deliveries)
			}
			if n := slow.js.Conn().Stats().Reconnects; n > 0 {
				t.Errorf("the source has reconnected %d times", n)
			}
		})
	}
}
