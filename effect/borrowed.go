package effect

import (
	"context"
	"fmt"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/parts/chosenids"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// errUnknownAuthor is for an effect that nobody has planned with a borrowed ID, as far as the
// database knows. Leaving the ID empty would repeat the call if it is the message's own.
var errUnknownAuthor = fmt.Errorf("%w. But if this message runs again on purpose, the effect may be its own, so look at the destination first", chosenids.ErrBorrowed)

// checkBorrowed looks for another message that has used the ID which a handler has chosen. It is
// called after write, which has answered claim with got.
func (e *Effect[Tx]) checkBorrowed(ctx context.Context, session yekbar.Session, id string, claim yekbar.Claim, got yekbar.Claimed) error {
	cause, inHandler := handlerOf(ctx)
	switch {
	case !inHandler:
	case id == cause.Message.ID:
		return checkAuthor(ctx, session, cause, claim, got)
	case chosenids.Contains(id, cause.Message.ID):
		author := chosenids.AuthorOf(cause)
		if first := e.borrowers.First(chosenids.HashOf(claim.MessageID), author); !got.Fresh && !first.Is(author) {
			messageids.MemoryFrom(ctx).Warner.Warn(chosenids.SharedEffectID, "message", cause.MessageID, "effect", e.Name(), "effect_message", claim.MessageID)
		}
	}
	return nil
}

// checkAuthor refuses an effect that has the ID of the handler's message, if another message has
// planned it. The same message may plan it again: in another consumer, or after its claim was deleted.
func checkAuthor(ctx context.Context, session yekbar.Session, cause yekbar.Cause, claim yekbar.Claim, got yekbar.Claimed) error {
	author := chosenids.AuthorOf(cause)
	first, isFirst, err := firstUse(ctx, session, claim, useOfBorrowedID, claim.MessageID, author.Bytes())
	if err != nil {
		return err
	}
	if !chosenids.ReadAuthor(first).Is(author) {
		return yekbar.Permanent(chosenids.ErrBorrowed)
	}

	// An effect has no author if it was planned outside a handler, by a message with another ID, or
	// by an earlier release. If the ID is the whole identity of this message, then no other message
	// of the consumer can have borrowed it.
	hasNoAuthor := isFirst && !got.Fresh
	isWholeIdentity := cause.MessageID == messageids.Key("", "", cause.Message.ID)
	if hasNoAuthor && !isWholeIdentity {
		return yekbar.Permanent(errUnknownAuthor)
	}
	return nil
}
