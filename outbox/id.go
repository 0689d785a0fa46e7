package outbox

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// An ids gives IDs to the messages that one call adds.
type ids struct {
	ctx     context.Context
	cause   yekbar.Cause
	memory  *messageids.Memory // of the handler's transaction; nil outside a handler
	session storage.Session
}

func idsFor(ctx context.Context, session storage.Session) ids {
	i := ids{ctx: ctx, session: session}
	cause, ok := yekbar.CauseFrom(ctx)
	if memory := messageids.MemoryFrom(ctx); ok && cause.MessageID != "" && memory != nil {
		i.cause = cause
		i.memory = memory
	}
	return i
}

// of returns the ID of a message. Each attempt of a handler gets the same IDs, as
// the package comment says.
func (i ids) of(m *yekbar.Message) (string, error) {
	if i.memory == nil {
		return messageids.New(time.Now()), nil
	}

	installation, err := i.session.Installation(i.ctx)
	if err != nil {
		return "", err
	}
	generation, err := i.memory.Generation(i.ctx, i.cause.MessageID)
	if err != nil {
		return "", err
	}

	id := i.memory.Next(installation, i.cause.Consumer, i.cause.MessageID, m.Topic, m.Type, m.OrderingKey)
	return messageids.InGeneration(id, generation), nil
}
