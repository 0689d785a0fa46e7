package brokers

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
)

var natsKind = &kind{
	name:         "NATS JetStream",
	schemes:      []string{"nats", "tls"},
	subscription: "nats://HOST:PORT/STREAM/DURABLE",
	server:       "nats://HOST:PORT",
	open: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return natsbroker.OpenSource(ctx, rawURL)
	},
	openToRewind: func(ctx context.Context, rawURL, _ string) (broker.Source, error) {
		return natsbroker.OpenToRewind(ctx, rawURL)
	},
	makeQueue:     makeNATSQueue,
	ensureOptions: []string{"subjects", "ack_wait", "max_deliver", "max_ack_pending", "start_after", "stream_subjects", "stream_max_age", "stream_replicas"},
}

func makeNATSQueue(ctx context.Context, u *brokerurl.URL, run Run) (_ *Queue, err error) {
	if len(u.Path()) > 0 {
		u.Problem("use nats://HOST:PORT, or tls://, without a path: the demo makes its own stream")
	}
	hosts := u.Hosts("4222")
	nc, err := natsbroker.ConnectURL(u)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			nc.Close()
		}
	}()
	js, err := jetstream.New(nc)
	if err != nil {
		return nil, err
	}
	stream, subject := "YEKBAR_DEMO_"+run.Name, "yekbar-demo."+run.Name+".orders"
	config := jetstream.StreamConfig{
		Name:        stream,
		Description: "made by yekbar demo, which deletes it at the end",
		Subjects:    []string{subject},
		Retention:   jetstream.WorkQueuePolicy, // acknowledged messages are deleted
		Storage:     jetstream.FileStorage,
		MaxAge:      run.Leftover,
	}
	if _, err := js.CreateStream(ctx, config); err != nil {
		return nil, fmt.Errorf("can't create the stream %s (JetStream must be enabled: nats-server -js): %w", stream, err)
	}
	if err := natsbroker.EnsureConsumer(ctx, js, natsbroker.SourceConfig{Stream: stream, Durable: run.Group, AckWait: run.Lease}); err != nil {
		return nil, err
	}
	consumer, err := js.Consumer(ctx, stream, run.Group)
	if err != nil {
		return nil, fmt.Errorf("consumer %s of stream %s: %w", run.Group, stream, err)
	}
	publisher, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{Stream: stream})
	if err != nil {
		return nil, err
	}
	return &Queue{
		Topic: subject, Publisher: publisher, PublisherURL: u.Raw(), Targets: hosts[:1], Undecodable: makeUndecodable("Content-Type"),
		Source: func(_ int, via []string) (string, string) {
			return withPath(through(u, via), stream, run.Group), ""
		},
		Backlog: func(ctx context.Context) (Backlog, error) {
			info, err := consumer.Info(ctx)
			if err != nil {
				return Backlog{}, fmt.Errorf("consumer %s of stream %s: %w", run.Group, stream, err)
			}
			return Backlog{info.NumPending, uint64(info.NumAckPending), true, info.Delivered.Consumer}, nil
		},
		Remove: func(ctx context.Context) error { return deleteStream(ctx, js, stream) },
		Close: func() error {
			nc.Close()
			return nil
		},
	}, nil
}

func deleteStream(ctx context.Context, js jetstream.JetStream, stream string) error {
	if err := js.DeleteStream(ctx, stream); err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) {
		return fmt.Errorf("can't delete the stream %s; delete it with nats stream rm %[1]s: %w", stream, err)
	}
	return nil
}
