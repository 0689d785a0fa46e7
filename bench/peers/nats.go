package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	durable    = "stock" // the name of every consumer
	idHeader   = "ce-id"
	maxPending = 10_000
)

// A natsQueue is a JetStream stream. All contestants that use NATS have the same.
type natsQueue struct {
	nc   *nats.Conn
	js   jetstream.JetStream
	name string
}

// natsStream creates a stream. The contestant creates the consumer.
func natsStream(ctx context.Context, s *site) (queue, error) {
	nc, err := nats.Connect(s.nats)
	if err != nil {
		return nil, err
	}
	js, err := jetstream.New(nc)
	if err == nil {
		_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: s.name, Subjects: []string{s.name}})
	}
	if err != nil {
		nc.Close()
		return nil, err
	}
	return &natsQueue{nc, js, s.name}, nil
}

// natsPull creates a stream and a pull consumer.
func natsPull(ctx context.Context, s *site) (queue, error) {
	q, err := natsStream(ctx, s)
	if err != nil {
		return nil, err
	}
	_, err = q.(*natsQueue).js.CreateConsumer(ctx, s.name, jetstream.ConsumerConfig{
		Durable: durable, AckPolicy: jetstream.AckExplicitPolicy, AckWait: s.ackWait, MaxAckPending: maxPending,
	})
	if err != nil {
		return nil, errors.Join(err, q.close(ctx))
	}
	return q, nil
}

// publish publishes orders with the headers that each contestant's library reads.
// It sets no Nats-Msg-Id, because the server would drop the copies within two
// minutes, and the contestants must get them.
func (q *natsQueue) publish(ctx context.Context, orders []order) error {
	for some := range slices.Chunk(orders, 1000) { // the client limits the unconfirmed messages
		if err := q.publishAll(ctx, some); err != nil {
			return err
		}
	}
	return nil
}

func (q *natsQueue) publishAll(ctx context.Context, orders []order) error {
	futures := make([]jetstream.PubAckFuture, len(orders))
	for i, o := range orders {
		header := nats.Header{idHeader: {o.ID}, "_watermill_message_uuid": {o.ID}}
		if !o.keyless {
			header.Set("ce-partitionkey", strconv.Itoa(o.Rows[0]))
		}

		var err error
		futures[i], err = q.js.PublishMsgAsync(&nats.Msg{Subject: q.name, Data: o.payload(), Header: header})
		if err != nil {
			return fmt.Errorf("publish an order: %w", err)
		}
	}
	for _, f := range futures {
		select {
		case <-f.Ok():
		case err := <-f.Err():
			return fmt.Errorf("publish an order: %w", err)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (q *natsQueue) left(ctx context.Context) (int, error) {
	// Some contestants create push consumers, which only the older client API can read.
	js, err := q.nc.JetStream()
	if err != nil {
		return 0, err
	}
	info, err := js.ConsumerInfo(q.name, durable, nats.Context(ctx))
	if err != nil {
		return 0, err
	}
	if left := int(info.NumPending) + info.NumAckPending; left > 0 {
		return left, nil
	}
	// The server confirms a message before it counts it for the consumer.
	stream, err := js.StreamInfo(q.name, nats.Context(ctx))
	if err != nil {
		return 0, err
	}
	return int(stream.State.LastSeq - info.Delivered.Stream), nil
}

func (q *natsQueue) close(ctx context.Context) error {
	defer q.nc.Close()
	return q.js.DeleteStream(ctx, q.name)
}
