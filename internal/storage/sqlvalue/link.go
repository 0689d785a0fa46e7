package sqlvalue

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// A Link is a row of message_links: what has caused a message of the outbox, or an effect.
type Link struct {
	Effect    bool
	Name      string // the topic, or the effect's name
	MessageID string // the identity of the message; of an effect, as in its claim
	// CauseConsumer and CauseID name the claim whose transaction wrote the link. Both are
	// empty if it had none, or if a batch handler didn't call yekbar.WithCause.
	CauseConsumer, CauseID string
}

// MessageLink returns the link of a message that is added to the outbox with ctx.
func MessageLink(ctx context.Context, m *yekbar.Message) Link {
	id, _ := m.Identity() // the outbox has checked it
	return Link{Name: m.Topic, MessageID: id}.causedIn(ctx)
}

// EffectLink returns the link of an effect that is planned with ctx.
func EffectLink(ctx context.Context, h *yekbar.HeldMessage) Link {
	return Link{Effect: true, Name: h.Consumer, MessageID: h.MessageID}.causedIn(ctx)
}

func (l Link) causedIn(ctx context.Context) Link {
	if c, ok := yekbar.CauseFrom(ctx); ok && c.Consumer != "" && c.MessageID != "" {
		l.CauseConsumer = c.Consumer
		l.CauseID = c.MessageID
	}
	return l
}

// Values returns the values of the columns id_hash, cause_hash, kind, name, message_id,
// cause_consumer and cause_id. Each is a []byte or a string. Without a cause, cause_hash is nil.
//
// The hashes are those of the bare IDs, because people search for these.
func (l Link) Values() []any {
	_, _, id := yekbar.SplitIdentity(l.MessageID)
	var causeHash any
	if _, _, cause := yekbar.SplitIdentity(l.CauseID); cause != "" {
		causeHash = HashKey(cause)
	}
	kind := "message"
	if l.Effect {
		kind = "effect"
	}
	return []any{HashKey(id), causeHash, kind, EncodeText(l.Name), EncodeText(l.MessageID), EncodeText(l.CauseConsumer), EncodeText(l.CauseID)}
}
