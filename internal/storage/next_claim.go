package storage

import (
	"context"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/handling"
)

// NextClaim is for a store that can send the next message's claim together with a COMMIT. The store
// calls it right before it commits the transaction of one claim, with the context of Attempt. If a
// worker has a message waiting, NextClaim returns the claim that Attempt will probably get next.
//
// That is a guess. The store must roll the claim back if it doesn't come within some
// milliseconds. The claim must never be committed without its handler, and neither its
// error nor its wait may reach the attempt that commits.
func NextClaim(ctx context.Context, committing yekbar.Claim) (next yekbar.Claim, ok bool) {
	if worker, ok := handling.WatcherOf(ctx, committing.Consumer).(NextClaimer); ok {
		return worker.NextClaim(committing)
	}
	return yekbar.Claim{}, false
}

// A NextClaimer is the part of a worker that answers [NextClaim].
type NextClaimer interface {
	NextClaim(committing yekbar.Claim) (next yekbar.Claim, ok bool)
}
