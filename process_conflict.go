package yekbar

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/run/mark"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// A person can replay a conflict in two ways, which the audit log tells apart:
//
//   - By its ID, with --even-if-applied. The person has looked at it, so it is applied even if its
//     ID belongs to another message.
//   - In bulk, after Config.ID or Config.Scope was corrected. Nobody has looked at it, so it is
//     applied only under a new ID that has no claim. Otherwise it becomes a dead letter again.

// A conflictReplay says how a held message was last replayed as a conflict. It is zero if it never was.
type conflictReplay struct {
	evenIfApplied bool
	inBulk        bool
	usedIDs       []string // the IDs that it was in conflict over, newest first; "": unknown
}

// findConflictReplay reads the replays of a held message from the audit log.
func (c *Consumer[Tx]) findConflictReplay(ctx context.Context, held Claim) (conflictReplay, error) {
	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()

	// Before version 5 of the tables, an entry had no HeldAs. But only a conflict is held under a
	// substitute ID with a fingerprint.
	beganAsConflict := held.isStandIn() && len(held.Fingerprint) > 0

	var replay conflictReplay
	filter := AuditFilter{Consumer: c.name, MessageID: held.MessageID, NoDetail: true}
	for entry, err := range c.backend.Audit(ctx, filter) {
		if err != nil {
			return conflictReplay{}, mark.As(mark.ErrOwnRecord, err)
		}
		wasConflict := entry.HeldAs == ReasonConflict || (entry.HeldAs == "" && beganAsConflict)
		if entry.MessageID != held.MessageID || entry.Action != audit.Replay || !wasConflict {
			continue
		}

		// The newest entry comes first.
		if len(replay.usedIDs) == 0 {
			replay.inBulk = entry.Batch != ""
			replay.evenIfApplied = !replay.inBulk
		}

		usedID := ""
		if n := len(entry.Errors); n > 0 {
			usedID = messageids.OriginalOf(entry.Errors[n-1])
		}
		replay.usedIDs = append(replay.usedIDs, usedID)
	}
	return replay, nil
}

// checkBulkReplay returns a *ConflictError if a conflict was replayed in bulk, and must not run
// under its present claim.
func (c *Consumer[Tx]) checkBulkReplay(ctx context.Context, r conflictReplay, present Claim) error {
	if !r.inBulk {
		return nil
	}
	lastUsed := r.usedIDs[0]
	conflict := func(why difference) error {
		return &ConflictError{Consumer: c.name, MessageID: lastUsed, Received: present.Fingerprint, why: why}
	}

	// The claim can't always show that an ID is still the old one, because it may be pruned.
	hasNewID := !present.isStandIn() && lastUsed != "" && !slices.Contains(r.usedIDs, present.MessageID)
	if !hasNewID {
		return conflict(stillTheSameID)
	}

	ctx, cancel := context.WithTimeout(ctx, holdTimeout)
	defer cancel()
	for _, id := range r.usedIDs {
		_, err := c.backend.Claim(ctx, c.name, appliedAnywayKey(id, present.Fingerprint))
		if err == nil {
			return conflict(copyWasApplied)
		}
		if !errors.Is(err, ErrNoClaim) {
			return mark.As(mark.ErrOwnRecord, err)
		}
	}
	return nil
}

// appliedAnywayKey returns the key of a second claim for a conflict that is applied although its ID
// belongs to another message. Such a conflict gets no claim under a corrected ID. So only this
// claim shows a bulk replay that another dead letter is its copy.
func appliedAnywayKey(usedID string, fingerprint []byte) string {
	return messageids.Held(fmt.Appendf(nil, "yekbar: applied anyway\x00%s\x00%x", usedID, fingerprint))
}
