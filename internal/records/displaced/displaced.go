// Package displaced decides what becomes of a held message whose claim a rename deletes.
//
// If both names of a consumer have a claim with the same ID, only one claim stays. The held
// message of the other claim is "displaced". Usually it is a copy, and is deleted too. But if it
// is another message, it is kept as a conflict, because the broker counts it as acknowledged.
package displaced

import (
	"fmt"
	"slices"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// AsConflict returns the dead letter that a displaced message becomes, or nil if the message is a
// copy. name is the consumer's new name, and kept is the claim that stays.
//
// The dead letter's ID is made of the message's ID, fingerprint and envelope. If that ID has a
// claim, an earlier move has stored the same conflict, and the store writes nothing. Like every
// conflict, it doesn't hold its ordering key.
func AsConflict(h yekbar.HeldMessage, name string, kept yekbar.Claimed) *yekbar.HeldMessage {
	own := yekbar.Claim{Consumer: name, MessageID: h.MessageID, Fingerprint: h.Fingerprint, Envelope: h.Envelope()}
	conflict := own.Conflict(kept)
	if conflict == nil {
		return nil
	}

	return &yekbar.HeldMessage{
		Consumer:    name,
		MessageID:   messageids.Held(fmt.Appendf(nil, "yekbar: displaced\x00%s\x00%x%x", h.MessageID, h.Fingerprint, own.Envelope)),
		State:       yekbar.StateDead,
		Reason:      yekbar.ReasonConflict,
		Message:     h.Message,
		Raw:         h.Raw,
		Fingerprint: h.Fingerprint,
		Attempts:    h.Attempts,
		Position:    h.Position,

		// The last error of a conflict names the original ID: see messageids.OriginalOf.
		Errors: append(slices.Clone(h.Errors), conflict.Error()),
	}
}
