// Package erasure removes the content of messages from a store: on request, or by age.
//
// It leaves only states that earlier releases know: a dead claim without a held message, and
// a discard in the audit log without a copy. So they can't run or restore an erased message
// either.
//
// Only Yekbar's own stores have an [Eraser], so that it can change with the tables.
package erasure

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// An Eraser finds and removes content. A consumer's name includes its former names.
type Eraser interface {
	// Search calls take for the traces that q matches: those of one table oldest first, and held
	// messages before their other traces. It reads whole tables, without locks, but neither
	// claims nor results. take must not use the store.
	Search(ctx context.Context, q Query, take func(Trace)) error
	// Keyless counts the rows that have content but no ordering key, by table. Each count stops
	// at MostKeyless.
	Keyless(ctx context.Context) (map[string]int, error)
	// Erase removes a trace in one transaction, and writes audit.Erase to the audit log.
	//
	// InConsumer it waits for a running attempt, and removes all that the consumer has of the
	// message. A result becomes messageids.Erased. The claim stays, and a missing one is
	// written as dead.
	//
	// The key links of the message go too.
	//
	// If the message is pending by now, force discards it. Otherwise the error is ErrPending.
	Erase(ctx context.Context, t Trace, force bool, by yekbar.Actor) (discarded bool, err error)
	// EraseKeyLinks deletes up to limit links that have the hash of an ordering key or of such a
	// subject. A consumer other than "" limits that to its own links.
	EraseKeyLinks(ctx context.Context, key, consumer string, limit int) (deleted int, err error)

	// ExpireCopies removes the content of old entries of the audit log, and returns their IDs.
	// The outbox is the consumer "".
	ExpireCopies(ctx context.Context, s Step) ([]int64, error)
	// ExpireDead erases old dead messages, and returns their positions. It keeps those that may
	// have taken effect, that hold their key, or that a person has brought back within the age.
	ExpireDead(ctx context.Context, s Step) ([]int64, error)
}

// Find returns all traces of [Eraser.Search].
func Find(ctx context.Context, e Eraser, q Query) (found []Trace, _ error) {
	if err := e.Search(ctx, q, func(t Trace) { found = append(found, t) }); err != nil {
		return nil, err
	}
	return found, nil
}

// ErrPending says that a message was not erased.
var ErrPending = errors.New("it is not yet applied or sent")

// MostKeyless bounds the counts of Eraser.Keyless.
const MostKeyless = 10_000

// A Place says where a trace is.
type Place string

// The places.
const (
	InOutbox    Place = "outbox"
	InOutboxLog Place = "outbox-audit" // the copy of a discarded row
	InQueue     Place = "queue"        // of the package sqlbroker
	InConsumer  Place = "consumer"     // also an effect or an HTTP handler
)

// A Trace is a row with content of a message.
type Trace struct {
	Place               Place
	Consumer, MessageID string // InConsumer: of the claim
	Position            int64  // elsewhere: of the row or the entry
	// Pending is "parked", "dead", "failing" or "waiting" if the message is not yet applied,
	// sent or discarded.
	Pending string

	// These are set as far as the row has them.

	Source, ID, Key string
	HeldAs          string
	Original        string // of a conflict: the MessageID that it has used again
	Topic           string
	Fingerprint     []byte
	Content         []byte // payload and headers, in the outbox and the queues

	Unhashed Name // of a MessageID that is a hash; stores don't know it
}

// SetContent sets Content and Fingerprint.
func (t *Trace) SetContent(payload []byte, headers string) {
	t.Content, t.Fingerprint = slices.Concat(payload, []byte(headers)), (&yekbar.Message{Payload: payload}).Fingerprint()
}

// SetHeldAs sets HeldAs and Original from the stored reason and errors of a held message.
func (t *Trace) SetHeldAs(reason string, errs []string) {
	t.HeldAs = reason
	t.Original = ""
	if t.isConflict() && len(errs) > 0 {
		t.Original = messageids.OriginalOf(errs[len(errs)-1])
	}
}

// A Step is a bounded part of an expiry.
type Step struct {
	Consumer string
	Age      time.Duration // by the database's clock
	After    int64         // the last number that the previous step returned
	Limit    int
	DryRun   bool
	By       yekbar.Actor
}
