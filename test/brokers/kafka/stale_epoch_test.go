package kafka_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The broker refuses a commit as stale if it has raised the member's epoch, and its answer to the
// heartbeat is late. The member keeps its partitions, so no rebalance would start them again.
func TestAStaleEpochDoesNotStopAPartition(t *testing.T) {
	t.Parallel()
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.publish(t, s.numbered(0, 1, 1)...)

	var refuseNext atomic.Bool
	config := s.config
	config.Protocol = kafkabroker.Consumer
	config.Options = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		if err != nil {
			return nil, err
		}
		return &staleConnection{Conn: conn, refuseNext: &refuseNext}, nil
	})}
	source := openSource(t, config)
	first := brokersuite.Receive(t, source, 1)[0]

	refuseNext.Store(true)
	if err := first.Ack(t.Context()); !errors.Is(err, kerr.StaleMemberEpoch) || !errors.Is(err, broker.ErrOutage) {
		t.Fatalf("Ack returned %v, want an outage with the broker's refusal", err)
	}
	brokersuite.Ack(t, first)

	s.publish(t, s.numbered(1, 3, 1)...)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 3)...)
}

// A staleConnection changes the answer to one commit into STALE_MEMBER_EPOCH. That commit must have
// only one partition.
type staleConnection struct {
	net.Conn
	refuseNext *atomic.Bool

	refused atomic.Pointer[[]byte] // the correlation ID of that commit
	unread  bytes.Buffer           // the rest of the latest answer
}

// Write gets one whole request. It begins with its size, kind, version and correlation ID.
func (c *staleConnection) Write(request []byte) (int, error) {
	kind := kmsg.Key(binary.BigEndian.Uint16(request[4:6]))
	if kind == kmsg.OffsetCommit && c.refuseNext.Swap(false) {
		id := bytes.Clone(request[8:12])
		c.refused.Store(&id)
	}
	return c.Conn.Write(request)
}

func (c *staleConnection) Read(b []byte) (int, error) {
	if c.unread.Len() == 0 {
		if err := c.readAnswer(); err != nil {
			return 0, err
		}
	}
	return c.unread.Read(b)
}

func (c *staleConnection) readAnswer() error {
	size := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, size); err != nil {
		return err
	}
	answer := make([]byte, binary.BigEndian.Uint32(size))
	if _, err := io.ReadFull(c.Conn, answer); err != nil {
		return err
	}

	// The answer begins with the correlation ID. It ends with the partition's error code, and three
	// empty lists of tagged fields.
	if id := c.refused.Load(); id != nil && bytes.HasPrefix(answer, *id) {
		binary.BigEndian.PutUint16(answer[len(answer)-5:], uint16(kerr.StaleMemberEpoch.Code))
	}

	c.unread.Write(size)
	c.unread.Write(answer)
	return nil
}
