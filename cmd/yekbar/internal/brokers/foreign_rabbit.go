package brokers

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

type foreignRabbit struct {
	*Foreign
	conn      *amqp.Connection
	channel   *amqp.Channel // the server closes it after each error
	publisher *rabbitbroker.Publisher
	existed   bool
}

func openForeignRabbit(ctx context.Context, f *Foreign, run string) (err error) {
	q := &foreignRabbit{Foreign: f}
	f.foreignQueue, f.Hosts, f.HidesDelivered = q, rabbitHosts(f.url), true
	f.Topic = cmp.Or(f.Topic, "yekbar-verify-"+run)
	if f.url.Has("exchange") { // it would route the samples to other people's queues
		return errors.New("leave out the option exchange: verify publishes straight to the queue")
	}
	if q.publisher, err = rabbitbroker.OpenPublisher(ctx, f.url.Raw()); err != nil {
		return err
	}
	f.closes(func(ctx context.Context) { _ = q.publisher.Close(ctx) })
	if q.conn, err = dialRabbit(f.url); err != nil {
		return err
	}
	f.closes(func(context.Context) { _ = q.conn.Close() })
	if _, err := q.inspect(); q.existed {
		return exists(fmt.Sprintf("the queue %q", f.Topic))
	} else if !errors.As(err, new(MissingError)) {
		return err
	}
	if !f.workerCreates("queue") {
		if err := declareQueue(ctx, f.url, f.Topic, leftover); err != nil {
			return err
		}
	}
	f.undo = append(f.undo, func(context.Context) error { return deleteQueue(f.url, f.Topic) })
	return nil
}

// inspect returns a MissingError until the queue is created.
func (q *foreignRabbit) inspect() (state amqp.Queue, err error) {
	if q.channel == nil || q.channel.IsClosed() {
		if q.channel, err = q.conn.Channel(); err != nil {
			return state, err
		}
	}
	state, err = q.channel.QueueDeclarePassive(q.Topic, true, false, false, false, nil)
	switch refusal, _ := errors.AsType[*amqp.Error](err); {
	case err == nil:
		q.existed = true
	case refusal == nil:
	case refusal.Code == amqp.NotFound && !q.existed:
		err = MissingError(fmt.Sprintf("the queue %q", q.Topic))
	case refusal.Code == amqp.NotFound, refusal.Code == amqp.ResourceLocked:
		q.existed = true
		err = fmt.Errorf("the queue %q ends with its worker, so each crash loses its messages: declare it without exclusive and auto-delete", q.Topic)
	}
	return state, err
}

func (q *foreignRabbit) SourceURL(serverURL string, _ int) string {
	return withOptions(serverURL, "queue", q.Topic)
}

func (q *foreignRabbit) Publish(ctx context.Context, m yekbar.Message) error {
	m.Topic = q.Topic
	return q.publisher.Publish(ctx, []*yekbar.Message{&m})
}

func (q *foreignRabbit) Empty(context.Context) (bool, error) {
	state, err := q.inspect()
	return state.Messages == 0, err
}

func (q *foreignRabbit) Subscribed(context.Context) (bool, error) {
	state, err := q.inspect()
	return state.Consumers > 0, err
}

func (q *foreignRabbit) WorkersGone(ctx context.Context, all bool) error {
	for all && wait.For(ctx, askAgain) { // first wait: a worker that polls is not counted
		if subscribed, err := q.Subscribed(ctx); errors.As(err, new(MissingError)) {
			return nil
		} else if err != nil || !subscribed {
			return err
		}
	}
	return ctx.Err()
}

func (q *foreignRabbit) observe(_ context.Context, s *Sightings, restart Restart) error {
	s.note("verify publishes to the queue %q.", q.Topic)
	return q.watch(s, restart, func(m proxy.Message) {
		// These methods have the queue's name first: after the frame's head, the numbers of
		// class and method, two unused bytes, and the name's length. Flags follow it.
		const at, passive = 14, 1
		if (m.Text != "queue.declare" && m.Text != "basic.consume" && m.Text != "basic.get") || len(m.Raw) <= at || len(m.Raw) <= at+int(m.Raw[at-1]) {
			return
		}
		name := string(m.Raw[at:][:m.Raw[at-1]])
		s.suggest("--topic", name, q.Topic, "")
		switch {
		case m.Text != "queue.declare":
			s.note("The worker reads the queue %q.", name)
		case m.Raw[at+len(name)]&passive != 0:
			s.note("The worker looks for the queue %q.", name)
		default:
			s.note("The worker declares the queue %q.", name)
			s.suggest("--creates", "queue", q.Creates...)
		}
	})
}
