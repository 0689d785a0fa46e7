package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A receipt is the result of one call of Receive.
type receipt struct {
	deliveries []broker.Delivery
	err        error
}

// receiveInBackground calls Receive once.
func receiveInBackground(ctx context.Context, source broker.Source) <-chan receipt {
	received := make(chan receipt, 1)
	go func() {
		deliveries, err := source.Receive(ctx, 10)
		received <- receipt{deliveries, err}
	}()
	return received
}

// wantReceipt waits for the result of receiveInBackground. want is written as by describe.
func wantReceipt(t *testing.T, received <-chan receipt, want string) []broker.Delivery {
	t.Helper()
	r := receiveFrom(t, received, want)
	must.Succeed(t, r.err)
	if got := describe(t, r.deliveries); got != want {
		t.Fatalf("the source got %s, want %s", got, want)
	}
	return r.deliveries
}

// A cluster that delivers while it agrees on a reset stores a wrong state, with which its next
// leader skips messages.
func TestNoRequestIsOpenDuringAReset(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), servers.LongLease)
	owner, wire := s.sourceThrough(t)
	s.publish(t, 1)
	held := wantReceipt(t, receiveInBackground(t.Context(), owner), "m-1")

	reset := wire.Arm(proxy.Fault{On: proxy.Contains("CONSUMER.RESET"), Do: proxy.Delay, Delay: time.Hour})
	must.Succeed(t, held[0].Nack(t.Context(), 0))
	received := receiveInBackground(t.Context(), owner)
	receiveFrom(t, reset.Fired(), "the reset")
	if open := s.info(t).NumWaiting; open > 0 {
		t.Errorf("%d requests are open", open)
	}

	reset.Release()
	wantReceipt(t, received, "m-1*")
}

// A server that accepts leaf nodes serves an ended request for two more seconds. That request takes
// the first delivery after a reset, so the owner must not reset again and again.
func TestAResetWorksOnAServerForLeafNodes(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	leafNodes := fmt.Sprintf(`{ listen: "127.0.0.1:%d" }`, must.Get(servers.FreePort()))
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{"leafnodes": leafNodes}})
	s := newSingleActive(t, server.URL(), time.Hour)
	owner := s.openSource(t)
	s.publish(t, 1)

	held := wantReceipt(t, receiveInBackground(t.Context(), owner), "m-1")
	must.Succeed(t, held[0].Nack(t.Context(), 0))
	wantReceipt(t, receiveInBackground(t.Context(), owner), "m-1*")
}

// A cluster stores the extension of a lease like a delivery, also in the middle of a reset. So the
// owner extends none, and drops the redeliveries of messages that it still holds.
func TestTheOwnerExtendsNoLease(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), 3*time.Second)
	answers := must.Get(s.js.Conn().SubscribeSync("$JS.ACK." + s.config.Stream + ".>"))
	owner := s.openSource(t)
	s.publish(t, 1)
	held := receiveOne(t, owner)

	received := receiveInBackground(t.Context(), owner)
	await.True(t, waitTimeout, "a redelivery", func() bool { return s.info(t).NumRedelivered > 0 })
	s.publish(t, 2)
	wantReceipt(t, received, "m-2")

	brokersuite.Ack(t, held)
	if first := must.Get(answers.NextMsg(waitTimeout)); string(first.Data) != "+ACK" {
		t.Errorf("the owner has sent %q", first.Data)
	}
}

func TestAFaultyVersionIsRefusedOnlyWithReplicas(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const faulty = "2.14.9"
	open := func(url string) error {
		source, err := natsbroker.OpenSource(t.Context(), url)
		if err == nil {
			brokersuite.CloseSource(t, source)
		}
		return err
	}
	wantRefusal := func(url string) {
		t.Helper()
		err := open(url)
		if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "upgrade the cluster to 2.14.10") {
			t.Errorf("OpenSource returned %v, want a refusal that names the upgrade", err)
		}
	}

	const single = "/SINGLE/inventory?single_active=true&ensure=true&stream_subjects=single"
	must.Succeed(t, open(servers.StartNATS(t, servers.Options{Version: faulty}).URL()+single))

	cluster := startClusterOf(t, faulty)
	must.Succeed(t, open(cluster.url+single))

	// The refusal leaves no consumer behind, so a shared one can take its name.
	replicated := cluster.url + "/ORDERS/inventory?ensure=true&stream_subjects=orders&stream_replicas=3"
	wantRefusal(replicated + "&single_active=true")
	must.Succeed(t, open(replicated))

	must.Get(connectNATS(t, cluster.url).CreateConsumer(t.Context(), "ORDERS", pinned(jetstream.ConsumerConfig{Durable: "existing"})))
	wantRefusal(cluster.url + "/ORDERS/existing?single_active=true")
}
