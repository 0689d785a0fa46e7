package chosenids

import (
	"errors"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// LeaveEmpty is the cure of ErrBorrowed, and of both warnings.
const LeaveEmpty = "don't build that ID from m.ID, which lacks the CloudEvents source and the scope, and can be empty with Config.ID. " +
	"Leave the ID empty, so that Yekbar derives it"

// ErrBorrowed refuses an ID that is exactly m.ID.
var ErrBorrowed = errors.New("its ID is that of the handler's message, and another message has already used it: " + LeaveEmpty)

// The warnings for an ID that contains m.ID.
var (
	SharedEffectID = yekbar.Warning{
		Text: "two messages with the same ID have planned an effect whose ID contains theirs, so only one call is made for both",
		Mend: LeaveEmpty,
	}
	SharedOutboxID = yekbar.Warning{
		Text: "two messages with the same ID have added an outbox message whose ID contains theirs, so the receiver takes the second for a copy",
		Mend: LeaveEmpty,
	}
)

// Contains reports whether id looks as if it was built from the transport's ID of the handler's
// message, as in "charge-"+m.ID.
func Contains(id, transportID string) bool {
	const separators = "-_:/.#"
	for _, separator := range separators {
		s := string(separator)
		if strings.HasSuffix(id, s+transportID) || strings.HasPrefix(id, transportID+s) {
			// An ID in base64 can end with a separator by chance, but it has digits or capitals.
			return transportID != "" || strings.Trim(id, "abcdefghijklmnopqrstuvwxyz"+separators) == ""
		}
	}
	return false
}
