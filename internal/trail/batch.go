package trail

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// A BatchReader is a Reader that answers with one statement what a store's public methods
// answer for one claim, one consumer or a whole batch. Get it from [BatchReaderFor].
type BatchReader interface {
	// StandsFor reports whether store is the reader's own store, and no user's wrapper.
	StandsFor(store any) bool

	// Claims returns those of the claims that exist.
	Claims(ctx context.Context, keys []ClaimKey) (map[ClaimKey]Claim, error)
	// ClaimsOnBeat is like Claims, but first waits a moment for the other workers of the
	// process, and shares a statement with them. The answer is never older than the call.
	ClaimsOnBeat(ctx context.Context, keys []ClaimKey) (map[ClaimKey]Claim, error)

	// KeysWithID returns a consumer's keys that have a bare ID. It may read all its claims.
	KeysWithID(ctx context.Context, consumer, id string) ([]string, error)
	// HeldWithID returns the held messages that came with an ID. It reads all held messages.
	HeldWithID(ctx context.Context, id string) ([]ClaimKey, error)

	// Entries calls take for the audit entries about keys that were written under a consumer's name,
	// in any order. They have only ID, Action, MessageID and Batch, and an empty Detail if one is stored.
	Entries(ctx context.Context, consumer string, keys []string, take func(*yekbar.AuditEntry)) error
	// Untried returns those of the keys that storage.ReplayStore.Untried would return.
	Untried(ctx context.Context, batch string, keys []string) ([]string, error)
}

// A ClaimKey names a claim.
type ClaimKey struct{ Consumer, Key string }

// A Claim is a yekbar.Claimed without its result, which may be large.
type Claim struct {
	State   yekbar.State
	Ignored bool // the result says that the message was ignored
}

// BatchReaderFor returns the BatchReader that may be asked in place of one of the store's
// abilities, or nil. It is nil if a wrapper has the ability: that may change names, or choose
// another database, so it must get every call.
func BatchReaderFor(store Store, ability any) BatchReader {
	if store == nil {
		return nil
	}
	if r, ok := store.Trail().(BatchReader); ok && r.StandsFor(ability) {
		return r
	}
	return nil
}
