package trail

import (
	"context"

	"github.com/yekbar-go/yekbar"
)

// batchReader is the part of a Reader that answers for many claims or consumers with one statement.
type batchReader interface {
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
	// Untried returns those of the keys that belong to a bulk replay, and that no worker has taken.
	// An effect whose call has begun counts as taken.
	Untried(ctx context.Context, batch string, keys []string) ([]string, error)
}

// A ClaimKey names a claim.
type ClaimKey struct{ Consumer, Key string }

// A Claim is a yekbar.Claimed without its result, which may be large.
type Claim struct {
	State   yekbar.State
	Ignored bool // the result says that the message was ignored
}
