// Package trail reads the traces of a message in a store: claims, errors, audit entries
// and links. It never reads a payload.
//
// A key is the message_id of a claim. It is made of a scope, a source and the bare ID
// (see yekbar.SplitIdentity). A link says which claim's transaction has added a message to
// the outbox, or has planned an effect. A key link leads from the hash of an ordering key or a
// CloudEvents subject to a message.
//
// Only Yekbar's own stores have a [Reader], so that it can change with the tables.
package trail

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// KeepLinks is how long links are kept.
const KeepLinks = 7 * 24 * time.Hour

// A Reader answers each question with a bounded amount of work, however large the tables are,
// unless its method says otherwise.
type Reader interface {
	batchReader

	// Consumers returns all consumers, sorted by name.
	Consumers(ctx context.Context) ([]Consumer, error)
	// Keys returns the first keys of a consumer's claims that are not less than from. They
	// are sorted byte for byte.
	Keys(ctx context.Context, consumer, from string, limit int) ([]string, error)
	// Strays returns up to limit messages that are held under a hash, and up to limit that
	// have failed attempts.
	Strays(ctx context.Context, consumer string, limit int) ([]Stray, error)
	// Records returns the records of those keys that have a claim or failed attempts.
	Records(ctx context.Context, consumer string, keys []string) (map[string]Record, error)
	// History returns the audit entries about keys, newest first, without Detail. The
	// outbox's entries have the consumer "", and bare IDs as keys.
	History(ctx context.Context, consumer string, keys []string, limit int) ([]yekbar.AuditEntry, error)
	// Links returns links of the messages and effects that have one of the bare IDs.
	Links(ctx context.Context, ids []string, limit int) ([]Link, error)
	// Consequences returns links whose cause has one of the bare IDs.
	Consequences(ctx context.Context, ids []string, limit int) ([]Link, error)
	// KeyLinks returns the newest links of an ordering key or a subject, newest first. A held
	// message has a link from when it was stored, and gets a second link when it is applied.
	// On PostgreSQL it reads all links of the key.
	KeyLinks(ctx context.Context, key sqlvalue.Key, limit int) ([]KeyLink, error)
	// HeldWithKey returns the newest held messages that have an ordering key, or with orSubject
	// such a subject. It needs no links, but reads all held messages.
	HeldWithKey(ctx context.Context, key string, orSubject bool, limit int) ([]ClaimKey, error)
	// Outbox returns the rows at positions. It also returns rows with one of the bare IDs, if
	// they are among the newest OutboxSearched rows, or among as many dead ones.
	Outbox(ctx context.Context, positions []int64, ids []string) ([]OutboxRow, error)
	// WritesLinks reports whether links are switched on in the store's Config.
	WritesLinks() bool
	// PruneLinks deletes up to limit links that are older than KeepLinks.
	PruneLinks(ctx context.Context, limit int) (deleted int, err error)
}

// OutboxSearched bounds a search in the outbox, which has no index by ID.
const OutboxSearched = 2000

// A Consumer is a name under which claims are stored.
type Consumer struct {
	Name, Subscription string
	Watermark          time.Time
	FormerNames        []string // links and audit entries keep them
}

// A Stray is a message that the keys of the claims don't reveal.
type Stray struct {
	Key        string
	Held       bool   // under a hash; otherwise it has failed attempts
	Source, ID string // of a held message, as it was delivered
}

// A Record has a consumer's stored data about one message.
type Record struct {
	State    yekbar.State // of the claim; "": there is none
	At       time.Time    // of the claim, or else of the last failed attempt
	Attempts int
	Errors   []string // newest last

	// These are set if the message is held.

	HeldAs     string // the reason
	HeldAt     time.Time
	Source, ID string // as it was delivered
}

// A Link is a row of message_links.
type Link struct {
	sqlvalue.Link
	At       time.Time
	Position int64 // at which the message was added to the outbox; 0: it is an effect
}

// A KeyLink is a row of message_links that names a message of a key.
type KeyLink struct {
	sqlvalue.Keyed
	At time.Time
}

// An OutboxRow is a message in the outbox.
type OutboxRow struct {
	Position          int64
	Topic, Source, ID string
	State             string // "waiting", "sent" or "dead"
	Attempts          int
	Errors            []string // newest last
	AddedAt           time.Time
}
