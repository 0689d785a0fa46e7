package push_test

import (
	"context"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/push"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// An eventLog stands for the client of an event store.
type eventLog struct {
	events     []event
	checkpoint int
	atEnd      func()
}

type event struct {
	ID, Position string
	Data         []byte
	StoredAt     time.Time
}

// Subscribe begins at the checkpoint, and moves it whenever handle has returned nil.
func (l *eventLog) Subscribe(ctx context.Context, handle func(event) error) error {
	for ; l.checkpoint < len(l.events); l.checkpoint++ {
		if err := handle(l.events[l.checkpoint]); err != nil {
			return err
		}
	}
	l.atEnd()
	<-ctx.Done()
	return nil
}

func (l *eventLog) add(id, data string) {
	l.events = append(l.events, event{id, fmt.Sprint(len(l.events)), []byte(data), time.Now()})
}

func newSource(client *eventLog) (*push.Source, error) {
	source, err := push.New(push.Config{
		Subscription: "events inventory",
		Loop: func(ctx context.Context, s *push.Source) error {
			return client.Subscribe(ctx, func(e event) error {
				m := &yekbar.Message{ID: e.ID, Payload: e.Data}
				return s.Handle(ctx, push.Item{Message: m, Place: e.Position, ReceivedAt: e.StoredAt})
			})
		},
	})
	return source, err
}

// A loop with checkpoints gets past a duplicate and a conflict.
func Example() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	client := &eventLog{atEnd: stop}
	client.add("order-1", "tea")
	client.add("order-1", "tea")
	client.add("order-1", "coffee")
	client.add("order-2", "milk")

	app := service.New(memstore.New(), service.Config{Logger: quiet})
	app.Consume("inventory", app.Source(newSource(client)), func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		fmt.Printf("%s: %s\n", m.ID, m.Payload)
		return nil
	})
	if err := app.Run(ctx); err != nil {
		fmt.Println(err)
	}
	fmt.Println("checkpoint:", client.checkpoint)
	// Output:
	// order-1: tea
	// order-2: milk
	// checkpoint: 4
}
