package storage

import (
	"context"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
)

// surveys reads for overviews and lists. It returns no payloads, and needs no scan of the claims.
//
// In the SQL stores, some reads of operators' tools have no index, and grow with a table:
//
//   - status and doctor search all dead messages of an effect for unknown ones.
//   - dead causes reads the last error of every dead message. dead list with --error,
//     --cause or --held-as searches until its page is full.
//   - With 10,000 or more held keys, PostgreSQL and SQLite search the whole outbox for
//     held messages.
//   - PostgreSQL also steps over deleted rows that VACUUM has not removed.
type surveys interface {
	// ListConsumers is Consumers without Parked, Dead, Reasons and
	// OldestParked. It reads no held messages.
	ListConsumers(ctx context.Context) ([]yekbar.ConsumerStatus, error)
	// CountHeld returns the status of a consumer with only Name, Parked, Dead,
	// Reasons and OldestParked. It reads no claims.
	CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error)
	// Tally counts held messages, and stops at f.Limit. f must have a Consumer, a
	// State and a Limit. sample must be positive; see [Tally].
	Tally(ctx context.Context, f yekbar.HeldFilter, sample int) (Tally, error)
	// Heads is Held without the content of the messages.
	Heads(ctx context.Context, f HeadFilter) iter.Seq2[*Head, error]
	// Discarded lists at most limit messages of a consumer that Restore can
	// restore, the last discarded first. They include those of its former names.
	// Their At is when they were discarded, and their Errors have only the last one.
	Discarded(ctx context.Context, consumer string, limit int) ([]*Head, error)
}

// A Tally describes held messages of one consumer and state.
//
// No index has Reasons and Oldest. So if Count is larger than the sample that was asked for,
// they may describe only that many messages: the first dead ones by position, or the parked
// ones that are due first.
type Tally struct {
	Count   int64
	Reasons map[string]int64 // number of messages by reason
	Oldest  time.Time        // the earliest HeldMessage.At; zero: Count is 0
}

// A HeadFilter selects heads of held messages.
type HeadFilter struct {
	yekbar.HeldFilter
	// OrderingKey selects the messages with this key that are Ordered. "": any message.
	OrderingKey string
	// Called selects effects that have an unclear call or an answer. See [EffectCalls].
	Called bool
	// Brief lets the store leave out Topic, PayloadBytes, and all errors but the last.
	Brief bool
	// NoErrors is Brief, and lets the store leave out the last error too.
	NoErrors bool
	// OnlyCause is Brief, and lets the store leave out Attempts, Ordered, OrderingKey and At too.
	OnlyCause bool
}

// A Head is a held message without its content. Its Message has only Topic and
// OrderingKey. It has no Raw, Fingerprint or Version.
type Head struct {
	yekbar.HeldMessage
	PayloadBytes int
}

// HeadOf returns a message without its content.
func HeadOf(h *yekbar.HeldMessage) *Head {
	head := &Head{HeldMessage: *h, PayloadBytes: len(h.Message.Payload)}
	head.Message = yekbar.Message{Topic: h.Message.Topic, OrderingKey: h.Message.OrderingKey}
	head.Raw = nil
	head.Fingerprint = nil
	head.Version = ""
	return head
}
