package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The test takes the step that the error names. That must skip no other message.
func TestABatchThatInflatesEndsTheSourceAfterTheEarlierMessages(t *testing.T) {
	t.Parallel()
	const earlier = 20
	s := newSubscription(t, brokerAddresses(servers.Kafka(t)), kafkabroker.TopicConfig{})
	s.publish(t, s.numbered(0, earlier, 1)...)
	producer := s.client(t, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(64<<20))
	must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: s.topic, Value: make([]byte, 33<<20)}).FirstErr())
	s.publish(t, s.numbered(earlier+1, 1, 1)...)

	source := s.source(t)
	for range earlier - 1 {
		brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...)
	}
	unfinished := brokersuite.Receive(t, source, 1)
	meanwhile, cancelMeanwhile := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancelMeanwhile()
	if _, err := source.Receive(meanwhile, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("while an earlier message is unfinished, got %v", err)
	}
	brokersuite.Ack(t, unfinished...)

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	_, err := source.Receive(ctx, 1)
	var refusal *kgo.ErrDecompressTooLarge
	if !errors.As(err, &refusal) || errors.Is(err, broker.ErrOutage) || refusal.Offset != earlier {
		t.Fatalf("got %v, want a refusal of the batch at offset %d", err, earlier)
	}
	brokersuite.CloseSource(t, source)

	must.Succeed(t, s.admin(t).CommitAllOffsets(ctx, s.config.Group, offsetsAt(s.topic, refusal.NextOffset)))
	source = s.source(t)
	last := brokersuite.Receive(t, source, 1)[0]
	if got, want := brokersuite.ID(t, last), fmt.Sprint("m-", earlier+1); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	brokersuite.Ack(t, last)

	// The search for a restore reads back across the batch.
	read := 0
	for _, err := range source.Acknowledged(ctx, nil, 100) {
		must.Succeed(t, err)
		read++
	}
	if read != earlier+1 {
		t.Errorf("%d messages were read back, want %d", read, earlier+1)
	}
}
