package timers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/headers"
	"github.com/yekbar-go/yekbar/internal/catalog/messagelimit"
	"github.com/yekbar-go/yekbar/internal/run/handling"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Set makes the timer of a key due after delay. content has its payload, type and headers.
func (t *Timer[Tx]) Set(ctx context.Context, tx Tx, key string, delay time.Duration, content yekbar.Message) error {
	messageID, err := claimID(key)
	if err != nil {
		return err
	}
	session, err := storage.Bind(t.store, tx)
	if err != nil {
		return err
	}

	now := time.Now().UTC()
	delay = max(delay, 0)

	m := content
	m.OrderingKey = key
	m.Time = now.Add(delay)
	m.Header.Set(headers.TimerSetAt, now.Format(time.RFC3339Nano))
	if err := t.noteConsumer(ctx, &m.Header); err != nil {
		return err
	}
	if m.ID, err = t.newID(ctx, key); err != nil {
		return err
	}

	return session.SetTimer(ctx, &yekbar.HeldMessage{
		Consumer:  t.consumer.Name(),
		MessageID: messageID,
		Message:   m,
		State:     yekbar.StateParked,
		Reason:    yekbar.ReasonTimer,
		Delay:     delay,
	})
}

// Cancel deletes the timer of a key, if it has one.
func (t *Timer[Tx]) Cancel(ctx context.Context, tx Tx, key string) error {
	messageID, err := claimID(key)
	if err != nil {
		return err
	}
	session, err := storage.Bind(t.store, tx)
	if err != nil {
		return err
	}
	return session.CancelTimer(ctx, t.consumer.Name(), messageID)
}

// claimID returns the ID of the claim that a key's timer has.
func claimID(key string) (string, error) {
	if len(key) > messagelimit.TypeOrKey {
		return "", yekbar.Permanent(fmt.Errorf("the key has %d bytes; use at most %d", len(key), messagelimit.TypeOrKey))
	}

	// An IdentityError would blame the ID of the handler's message.
	id, err := (&yekbar.Message{ID: key}).Identity()
	if err != nil {
		return "", yekbar.Permanent(errors.New("the key is empty or blank, has a NUL byte, or is not UTF-8; use a text such as the ID of an order"))
	}
	return id, nil
}

// noteConsumer adds the headers that say which consumer the timer waits for, if any.
func (t *Timer[Tx]) noteConsumer(ctx context.Context, header *yekbar.Header) error {
	// In a batch the cause has a consumer, but may have no message.
	cause, hasMessage := yekbar.CauseFrom(ctx)
	consumer := cause.Consumer
	key := ""
	if hasMessage {
		key = cause.Message.OrderingKey
	}

	_, isKnown := t.consumers[consumer]
	switch {
	case isKnown:

	case hasMessage && handling.KeepsID(ctx):
		// The handler of a timer passes on whom that timer has waited for. An effect has no such headers.
		consumer = cause.Message.Header.Get(headers.TimerConsumer)
		key = cause.Message.Header.Get(headers.TimerKey)

	case handling.WatcherOf(ctx, consumer) != nil:
		return fmt.Errorf("consumer %q doesn't run in the timer's service, so the timer could not wait for its messages: add both to one service", consumer)

	default:
		// An HTTP handler, or a transaction of the user, has no backlog. The gate chooses the consumers.
		return nil
	}

	if consumer != "" {
		header.Set(headers.TimerConsumer, consumer)
	}
	if key != "" {
		header.Set(headers.TimerKey, key)
	}
	return nil
}

// newID returns the ID of one call of Set. A handler that runs again, as after a restore, gets the
// same ID. So the effects and messages that the timer causes keep their IDs too.
func (t *Timer[Tx]) newID(ctx context.Context, key string) (string, error) {
	cause, hasMessage := yekbar.CauseFrom(ctx)
	memory := messageids.MemoryFrom(ctx)
	if inHandler := hasMessage && cause.MessageID != "" && memory != nil; !inHandler {
		return messageids.New(time.Now()), nil
	}

	generation, err := memory.Generation(ctx, cause.MessageID)
	id := memory.Next(cause.Consumer, cause.MessageID, "timer", t.consumer.Name(), key)
	return messageids.InGeneration(id, generation), err
}
