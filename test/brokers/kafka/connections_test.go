package kafka_test

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// cutConnections closes all connections of a network, unless the client has closed them.
func cutConnections(t testing.TB, n *network) {
	t.Helper()
	if err := n.cut(); err != nil && !errors.Is(err, net.ErrClosed) {
		t.Fatal(err)
	}
}

// TestLostAckAnswer loses the broker's answer to a commit: the group has the offset, and
// the source does not know it.
func TestLostAckAnswer(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{}).withSession(t, shortSession)
	s.publish(t, s.numbered(0, 10, 3)...)
	network := newNetwork()
	c := s.config
	c.Options = []kgo.Opt{network.option()}
	source := openSource(t, c)
	ds := brokersuite.Receive(t, source, 10)
	network.dropAnswers()
	answer := make(chan error, 1)
	go func() { answer <- ds[0].Ack(t.Context()) }()
	await.True(t, waitTimeout, "the group's offset", func() bool { return s.committedOffset(t, 0) == 1 })
	cutConnections(t, network)
	if err := <-answer; err != nil {
		if err := ackOverOutages(t, ds[0]); err != nil {
			t.Fatalf("the second Ack returned %v", err)
		}
	}
	for _, d := range ds[1:] {
		if err := ackOverOutages(t, d); err != nil {
			t.Fatal(err)
		}
	}
	if at := s.committedOffset(t, 0); at != 10 {
		t.Errorf("the group is at %d, want 10", at)
	}
	expectNone(t, source, time.Second)
}

// TestTwentyCuts closes all connections of a source twenty times. Every message must
// arrive, and no connection or member may be left behind.
func TestTwentyCuts(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{}).withSession(t, shortSession)
	network := newNetwork()
	c := s.config
	c.Options = []kgo.Opt{network.option()}
	source := openSource(t, c)
	before := 0
	for round := range 20 {
		s.publish(t, s.numbered(round, 1, 1)...)
		if err := ackOverOutages(t, brokersuite.Receive(t, source, 1)[0]); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if round == 0 {
			before = network.openConnections()
		}
		cutConnections(t, network)
	}
	s.publish(t, s.numbered(20, 1, 1)...)
	if err := ackOverOutages(t, brokersuite.Receive(t, source, 1)[0]); err != nil {
		t.Fatal(err)
	}
	await.True(t, waitTimeout, "closed connections", func() bool { return network.openConnections() <= before })
	groups, err := s.admin(t).DescribeGroups(t.Context(), s.config.Group)
	if err != nil {
		t.Fatal(err)
	}
	if n := len(groups[s.config.Group].Members); n != 1 {
		t.Errorf("the group has %d members, want 1", n)
	}
}
