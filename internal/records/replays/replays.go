// Package replays has the rules of storage.Backend that all stores share.
package replays

import (
	"fmt"
	"regexp"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/records/refuse"
	"github.com/yekbar-go/yekbar/internal/storage"
)

var validBatch = regexp.MustCompile(`^[\w-]{1,64}$`)

// Validate checks the arguments of ReplayMany.
func Validate(r storage.BulkReplay, by yekbar.Actor) error {
	switch {
	case !validBatch.MatchString(r.Batch):
		return fmt.Errorf("the ID of the batch is %.80q; use 1 to 64 ASCII letters, digits, - and _", r.Batch)
	case r.Every < 0:
		return fmt.Errorf("the time between two messages is %v; use 0 or more", r.Every)
	}
	return by.Validate()
}

// Takes reports whether r replays h, unless the batch has replayed it before. h needs
// only its MessageID and the fields of its HoldVersion.
func Takes(r storage.BulkReplay, h *yekbar.HeldMessage) bool {
	isChosen := h.State == yekbar.StateDead && h.Position <= r.End && r.Messages[h.MessageID] == storage.HoldVersion(h)
	isAllowed := !refuse.BulkReplay(h.Reason) || (r.Conflicts && h.Reason == yekbar.ReasonConflict)
	return isChosen && isAllowed
}

// OtherConsumer returns the error for a batch that was begun for another consumer.
func OtherConsumer(consumer string) error {
	return fmt.Errorf("the batch belongs to consumer %q; use a new ID", consumer)
}

// Mark is kept beside a message from its replay in a batch until a worker takes it.
func Mark(batch string) string { return "batch:" + batch }

// Count adds n messages to p. ending is the first action with EndsReplay after their
// replay, or "". state and reason are those of the held messages, or "".
//
// It needs no claims, which may have been pruned: a held message goes away only when it
// is applied, or with an entry in the audit log.
func Count(p *storage.ReplayProgress, n int, ending string, state yekbar.State, reason string) {
	switch {
	case ending == audit.Stop:
		p.Stopped += n
	case ending == audit.Replay, ending == audit.Again: // both take only dead messages
		p.Died += n
	case ending == audit.Outdated:
		p.Outdated += n
	case ending != "":
		p.Other += n
	case state == "":
		p.Applied += n
	case state == yekbar.StateDead:
		p.Died += n
	case reason == yekbar.ReasonReplayed:
		p.Waiting += n
	default:
		p.Retrying += n
	}
}
