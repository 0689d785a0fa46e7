package messageids

import (
	"fmt"
	"strings"
)

// A conflict is held under a hash, because its ID already has a claim. No column has that ID, and
// with Config.ID or Config.Scope it can't be computed from the stored message. It is stored only
// at the beginning of the text of the yekbar.ConflictError. Rows of all releases have this form,
// so it must never change.
const (
	conflictMark  = "yekbar: consumer "
	conflictNames = "%q: message %q"
)

// ConflictPrefix returns the beginning of a conflict's error text.
func ConflictPrefix(consumer, messageID string) string {
	return conflictMark + fmt.Sprintf(conflictNames, consumer, messageID)
}

// OriginalOf returns the message ID of the ConflictPrefix in a stored error, or "".
func OriginalOf(stored string) (messageID string) {
	_, names, _ := strings.Cut(stored, conflictMark)
	if _, err := fmt.Sscanf(names, conflictNames, new(string), &messageID); err != nil {
		return ""
	}
	return messageID
}
