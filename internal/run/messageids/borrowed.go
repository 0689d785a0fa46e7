package messageids

import (
	"strings"

	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// A handler may build the ID of an effect or an outbox message from m.ID, the transport's ID of
// its own message. That loses work, because m.ID alone doesn't identify a message: two sources can
// send the same one, and with yekbar.Config.ID it can be empty.

// A Warner adds a warning to those of the handler's consumer.
type Warner interface {
	Warn(w warning.Warning, attrs ...any)
}

// LeaveEmpty is the cure of both warnings.
const LeaveEmpty = "don't build that ID from m.ID, which lacks the CloudEvents source and the scope, and can be empty with Config.ID. " +
	"Leave the ID empty, so that Yekbar derives it"

// The warnings for a borrowed ID that another message has used before.
var (
	SharedEffectID = warning.Warning{
		Text: "a new message has planned an effect whose ID another message has already used, so only one call is made for both",
		Mend: LeaveEmpty,
	}
	SharedOutboxID = warning.Warning{
		Text: "two messages have added outbox messages with the same ID, so the receiver takes the second for a copy",
		Mend: LeaveEmpty,
	}
)

// IsBorrowed reports whether id looks as if it was built from the transport's ID of the handler's
// message, as in "charge-"+m.ID. Other IDs, such as that of an order, may be shared on purpose.
func IsBorrowed(id, transportID string) bool {
	const separators = "-_:/.#"
	if id == transportID {
		return true
	}

	for _, separator := range separators {
		s := string(separator)
		if strings.HasSuffix(id, s+transportID) || strings.HasPrefix(id, transportID+s) {
			// An ID in base64 can end with a separator by chance, but it has digits or capitals.
			return transportID != "" || strings.Trim(id, "abcdefghijklmnopqrstuvwxyz"+separators) == ""
		}
	}
	return false
}

// FirstUse reports whether the transaction names this ID for the first time. The parts say whose
// ID it is.
func (m *Memory) FirstUse(parts ...string) bool { return m.nextNumber(Derive(parts...)) == 0 }
