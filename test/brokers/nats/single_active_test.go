package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// openSource opens a source that is closed after the test.
func (s *subscription) openSource(t *testing.T) *natsbroker.Source {
	t.Helper()
	source := s.source(t)
	t.Cleanup(func() { brokersuite.CloseSource(t, source) })
	return source
}

// sourceThrough opens a source whose connection passes through a new proxy.
func (s *subscription) sourceThrough(t *testing.T) (*natsbroker.Source, *proxy.Proxy) {
	t.Helper()
	wire := proxy.Start(t, s.js.Conn().ConnectedUrl())
	viaProxy := *s
	viaProxy.js = connectNATS(t, wire.URL())
	return viaProxy.openSource(t), wire
}

func (s *subscription) info(t testing.TB) *jetstream.ConsumerInfo {
	t.Helper()
	return must.Get(s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)).CachedInfo()
}

func (s *subscription) pinID(t testing.TB) string {
	t.Helper()
	return s.info(t).PriorityGroups[0].PinnedClientID
}

// describe lists the deliveries' IDs. A star marks a redelivery.
func describe(t *testing.T, ds []broker.Delivery) string {
	t.Helper()
	var words []string
	for _, d := range ds {
		word := brokersuite.ID(t, d)
		if _, redelivered := d.Attempt(); redelivered {
			word += "*"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func wantNext(t *testing.T, source broker.Source, want string) []broker.Delivery {
	t.Helper()
	ds := brokersuite.Receive(t, source, len(strings.Fields(want)))
	if got := describe(t, ds); got != want {
		t.Fatalf("the source got %s, want %s", got, want)
	}
	return ds
}

// The owner vanishes with m-2 and m-4 unacknowledged. A shared consumer is the wrong twin: it
// delivers the new m-5 first.
func TestAStandbyBeginsAtTheOldestUnacknowledgedMessage(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t)
	for want, create := range map[string]func(testing.TB, string, time.Duration) *subscription{
		"m-2* m-3* m-4* m-5": newSingleActive,
		"m-5":                newSubscription,
	} {
		s := create(t, servers.NATS(t), 3*time.Second)
		owner, wire := s.sourceThrough(t)
		s.publish(t, 4)
		held := wantNext(t, owner, "m-1 m-2 m-3 m-4")
		brokersuite.Ack(t, held[0], held[2])
		wire.Down()

		s.publish(t, 5)
		ds := brokersuite.Receive(t, s.openSource(t), len(strings.Fields(want)))
		// m-5 is no redelivery if it is the message that brings the pin, and a redelivery may bring it.
		if got := strings.Replace(describe(t, ds), "m-5*", "m-5", 1); got != want {
			t.Errorf("the next source got %s, want %s", got, want)
		}

		// The former owner can't ask the server, but its own clock tells it that the pin has ended.
		receiveFrom(t, held[1].Lost(), "the loss of the former owner's delivery")
	}
}

// Another client takes m-3 with the owner's pin. For the owner, that delivery never arrives.
func TestADeliveryThatNeverArrivesIsNotOvertaken(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), servers.LongLease)
	owner := s.openSource(t)
	s.publish(t, 2)
	first := receiveOne(t, owner)
	second := receiveOne(t, owner)
	brokersuite.Ack(t, first)

	s.publish(t, 5)
	request := fmt.Sprintf(`{"batch":1,"group":"yekbar","id":%q}`, s.pinID(t))
	must.Get(s.js.Conn().Request("$JS.API.CONSUMER.MSG.NEXT."+s.config.Stream+".inventory", []byte(request), waitTimeout))

	for _, want := range []string{"m-2", "m-3", "m-4", "m-5"} {
		if got := brokersuite.ID(t, receiveOne(t, owner)); got != want {
			t.Fatalf("the owner got %s, want %s", got, want)
		}
	}
	if err := second.Ack(t.Context()); !errors.Is(err, broker.ErrLost) {
		t.Errorf("a delivery from before the reset: Ack returned %v, want ErrLost", err)
	}
}

// The owner doesn't call Receive, as when its worker is full or paused. The pin of a second
// subscription, whose owner is cut off, shows that a whole lifetime of a pin has passed.
func TestAnOwnerThatDoesNotReceiveKeepsItsPin(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), 3*time.Second)
	owner := s.openSource(t)
	s.publish(t, 10)
	held := receiveOne(t, owner)
	pin := s.pinID(t)

	clock := newSingleActive(t, servers.NATS(t), 6*time.Second)
	cutOff, wire := clock.sourceThrough(t)
	clock.publish(t, 1)
	receiveOne(t, cutOff)
	wire.Down()
	await.True(t, waitTimeout, "the end of the other pin", func() bool { return clock.pinID(t) == "" })

	if now := s.pinID(t); now != pin {
		t.Errorf("the pin was %q, and is %q", pin, now)
	}
	brokersuite.Ack(t, held)
	wantNext(t, owner, "m-2 m-3")
}

// An operator takes the pin away. The former owner must not go on with the messages that it has
// buffered, and must not disturb the new owner.
func TestAFormerOwnerBecomesAStandby(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), 5*time.Second)
	former, next := s.openSource(t), s.openSource(t)
	s.publish(t, 2)
	old := wantNext(t, former, "m-1 m-2")
	ended, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, _ = former.Receive(ended, 1) // ends its requests

	must.Succeed(t, must.Get(s.js.Stream(t.Context(), s.config.Stream)).UnpinConsumer(t.Context(), "inventory", "yekbar"))
	s.publish(t, 3)
	current := wantNext(t, next, "m-1* m-2* m-3")
	receiveFrom(t, old[1].Lost(), "the loss of the former owner's delivery")

	// The former owner stands by until the new one has closed.
	again := make(chan string, 1)
	go func() {
		ds, err := former.Receive(t.Context(), 1)
		if err != nil {
			again <- err.Error()
			return
		}
		again <- describe(t, ds)
	}()
	brokersuite.Ack(t, current[0], current[1])
	brokersuite.CloseSource(t, next)
	if got := receiveFrom(t, again, "the former owner's next message"); got != "m-3*" {
		t.Errorf("the former owner got %s, want m-3*", got)
	}
}

// The pin would last for an hour.
func TestCloseHandsThePinOver(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), time.Hour)
	for i, want := range []string{"m-1 m-2", "m-2* m-3", "m-3* m-4"} {
		owner := s.source(t)
		s.publish(t, i+2)
		ds := brokersuite.Receive(t, owner, 2)
		if got := describe(t, ds); strings.TrimSuffix(got, "*") != want {
			t.Fatalf("owner %d got %s, want %s", i+1, got, want)
		}
		brokersuite.Ack(t, ds[0])
		brokersuite.CloseSource(t, owner)
	}
}

// The old consumer kept the order with max_ack_pending=1. The new one must not inherit that limit.
func TestSingleActiveStartsAfterAnOldConsumer(t *testing.T) {
	t.Parallel()
	s := subscribe(t, servers.NATS(t), jetstream.StreamConfig{}, natsbroker.SourceConfig{AckWait: servers.LongLease, MaxAckPending: 1})
	s.publish(t, 1)
	old := s.source(t)
	brokersuite.Ack(t, receiveOne(t, old))
	brokersuite.CloseSource(t, old)
	await.True(t, waitTimeout, "no open request", func() bool { return s.info(t).NumWaiting == 0 })
	s.publish(t, 3)

	next := must.Get(natsbroker.OpenSource(t.Context(), s.url+"-2?ensure=true&start_after=inventory&single_active=true"))
	defer brokersuite.CloseSource(t, next)
	wantNext(t, next, "m-2 m-3")
}

// A message's ID can be made of its headers, so those must be the same under each pin.
func TestThePinIsNoPartOfAMessage(t *testing.T) {
	t.Parallel()
	s := newSingleActive(t, servers.NATS(t), servers.LongLease)
	passedOn := nats.Header{"Nats-Pin-Id": {"of another consumer"}}
	must.Get(s.js.PublishMsg(t.Context(), &nats.Msg{Subject: s.subject, Data: []byte("x")}))
	must.Get(s.js.PublishMsg(t.Context(), &nats.Msg{Subject: s.subject, Data: []byte("y"), Header: passedOn}))

	ds := brokersuite.Receive(t, s.openSource(t), 2)
	for i, want := range []string{"x", "NATS/1.0\r\nNats-Pin-Id: of another consumer\r\n\r\ny"} {
		if got := string(ds[i].Raw()); got != want {
			t.Errorf("message %d is %q, want %q", i+1, got, want)
		}
	}
}

func TestSingleActiveNeedsTwoRights(t *testing.T) {
	t.Parallel()
	const (
		usual = `"$JS.API.STREAM.INFO.ORDERS", "$JS.API.CONSUMER.INFO.ORDERS.inventory", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.inventory", "$JS.ACK.ORDERS.inventory.>"`
		reset = "$JS.API.CONSUMER.RESET.ORDERS.inventory"
		unpin = "$JS.API.CONSUMER.UNPIN.ORDERS.inventory"
	)
	users := "{user: all, password: p}"
	for user, more := range map[string]string{"resets": reset, "unpins": unpin, "both": reset + `", "` + unpin} {
		users += fmt.Sprintf(`, {user: %s, password: p, permissions: { publish: [%s, "%s"] }}`, user, usual, more)
	}
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{
		"accounts":     "{ A: { jetstream: enabled, users: [" + users + "] } }",
		"no_auth_user": "all",
	}})
	url := server.URL() + "/ORDERS/inventory?single_active=true"
	brokersuite.CloseSource(t, must.Get(natsbroker.OpenSource(t.Context(), url+"&ensure=true&stream_subjects=orders&ack_wait=1h")))

	for _, user := range []string{"resets", "unpins"} {
		_, err := natsbroker.OpenSource(t.Context(), url+"&password=p&username="+user)
		if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), reset+" and "+unpin) {
			t.Errorf("user %s: OpenSource returned %v, want a refusal that names both rights", user, err)
		}
	}

	must.Get(connectNATS(t, server.URL()).Publish(t.Context(), "orders", nil, jetstream.WithMsgID("m-1")))
	for _, want := range []string{"m-1", "m-1*"} {
		source := must.Get(natsbroker.OpenSource(t.Context(), url+"&password=p&username=both"))
		wantNext(t, source, want)
		brokersuite.CloseSource(t, source)
	}
}

// A cluster stores no acknowledgement floor for a new consumer. After a change of its leader, a
// plain reset would deliver the messages that an earlier service has handled.
func TestAResetKeepsTheStartOfAConsumer(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	cluster := startCluster(t)
	for name, start := range map[string]jetstream.ConsumerConfig{
		"a sequence":   {DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 4},
		"new messages": {DeliverPolicy: jetstream.DeliverNewPolicy},
	} {
		s := cluster.subscribe(t, natsbroker.SourceConfig{AckWait: servers.LongLease, SingleActive: true})
		s.publish(t, 3)
		s.config.Durable = "later"
		start.Durable = "later"
		must.Get(s.js.CreateConsumer(t.Context(), s.config.Stream, pinned(start)))
		s.changeLeader(t)
		s.publish(t, 4)

		source, err := natsbroker.NewSource(t.Context(), s.js, s.config)
		if err != nil && start.OptStartSeq == 0 && strings.Contains(err.Error(), "doesn't say where it began") {
			continue
		}
		must.Succeed(t, err)
		if got := brokersuite.ID(t, receiveOne(t, source)); got != "m-4" {
			t.Errorf("%s: the consumer began with %s, want m-4", name, got)
		}
		brokersuite.CloseSource(t, source)
	}
}
