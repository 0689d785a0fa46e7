// Package audit describes each action of the audit log. Restoring, erasing, expiry and the
// progress of a replay go by its table, in all stores.
//
// To add an action, add a constant and a row. Tests then name the pages that must explain it.
package audit

import "slices"

// The values of yekbar.AuditEntry.Action. They are stored, so they never change.
const (
	Replay   = "replay"   // a dead message is tried again
	Correct  = "correct"  // a dead message gets another payload; the entry of its replay follows
	Again    = "again"    // an effect's call is repeated
	Restore  = "restore"  // a discarded message is held again
	Stop     = "stop"     // a message of a bulk replay is dead again, untried
	Done     = "done"     // an effect's call is settled as made
	Discard  = "discard"  // a held message is given up
	Forget   = "forget"   // a claim is deleted
	Outdated = "outdated" // a consumer has skipped a held message with an old version
	Due      = "due"      // a parked message is tried at once
	Show     = "show"     // a person has seen a message's values; the only action that changes nothing
	Erase    = "erase"    // content is removed on request; for a pending message, a discard comes first
	Expire   = "expire"   // like Erase, but because of its age

	OutboxRetry   = "outbox-retry"   // a row of the outbox is tried at once
	OutboxDiscard = "outbox-discard" // a row of the outbox is given up
	OutboxRestore = "outbox-restore" // a discarded row is added again
	OutboxRoutes  = "outbox-routes"  // a relay has noted where the outbox's messages go
	OutboxRefusal = "outbox-refusal" // a relay with other destinations is refused
	OutboxMove    = "outbox-move"    // a person gives the outbox the destinations of a refused relay

	Pause    = "pause"     // a consumer is paused
	Resume   = "resume"    // a consumer's pause ends
	Confirm  = "confirm"   // a changed subscription or identity is accepted
	Restored = "restored"  // an effect's calls are assumed, after a restore of the database
	Rewind   = "rewind"    // the broker delivers earlier messages again
	Prune    = "prune"     // old claims are deleted
	Import   = "import"    // claims are added from a table or a file
	PauseAll = "pause-all" // a stage of yekbar pause --all
	Recover  = "recover"   // a stage of yekbar recover
	Alarm    = "alarm"     // a stage of a worker's alarm of a restore

	NothingRestored = "nothing-restored" // a person says that missing claims come from no restore

	Loss        = "loss"         // a broker no longer has messages that a consumer needs
	ConfirmLoss = "confirm-loss" // a person has dealt with such losses

	ConfirmRemoval = "confirm-removal" // a consumer no longer runs, on purpose

	ResetVersion = "reset"        // an entity's version is changed
	Reset        = "reset-tables" // a test has emptied all tables with yekbartest.Reset; the entry has no consumer
)

// An Action is a row of the table.
type Action struct {
	Name    string
	Content Content
	// EndsReplay says that afterwards the message's state tells nothing about an earlier replay.
	EndsReplay bool
	// BringsBack says that the message is held again, with the time at which it died. Its
	// age for expiry then counts from the action.
	BringsBack bool
}

// Content says how much of a message the Detail and the Errors of an entry can have. Erasing and
// expiry remove it.
type Content int

// The kinds of content. The package heldcopy writes the copies.
const (
	None       Content = iota
	Parts              // errors, a payload of a correction, an answer, or an entity's name
	Copy               // a held message, for Restore; an entry without its copy was erased or has expired
	CopyIfHeld         // like Copy, but Restore skips an entry without a copy: the message may not have been held
	OutboxCopy         // a row of the outbox, for OutboxRestore
)

// SQL statements list actions in this order.
var table = []Action{
	{Name: Replay, Content: Parts, EndsReplay: true},
	{Name: Correct, Content: Parts},
	{Name: Again, Content: Parts, EndsReplay: true},
	{Name: Restore, BringsBack: true},
	{Name: Stop, EndsReplay: true, BringsBack: true},
	{Name: Done, Content: Parts, EndsReplay: true},
	{Name: Discard, Content: Copy, EndsReplay: true},
	{Name: Forget, Content: CopyIfHeld, EndsReplay: true},
	{Name: Outdated, EndsReplay: true},
	{Name: ResetVersion, Content: Parts},
	{Name: Due},
	{Name: Show},
	{Name: Erase},
	{Name: Expire},

	{Name: OutboxRetry},
	{Name: OutboxDiscard, Content: OutboxCopy},
	{Name: OutboxRestore},
	{Name: OutboxRoutes},
	{Name: OutboxRefusal},
	{Name: OutboxMove},

	{Name: Pause},
	{Name: Resume},
	{Name: Confirm},
	{Name: Restored},
	{Name: Rewind},
	{Name: Prune},
	{Name: Import},
	{Name: PauseAll},
	{Name: Recover},
	{Name: Alarm},
	{Name: NothingRestored},

	{Name: Loss},
	{Name: ConfirmLoss},
	{Name: ConfirmRemoval},

	{Name: Reset},
}

// KeepsCopy reports whether an entry's Detail can be a whole message.
func (a Action) KeepsCopy() bool { return a.Content != None && a.Content != Parts }

// Discards reports whether an entry with this Detail has removed a held message. Restore goes by
// the newest such entry of a message, and refuses if that one has lost its copy.
func (a Action) Discards(detail []byte) bool {
	return a.Content == Copy || (a.Content == CopyIfHeld && detail != nil)
}

// MovesOutgoing reports whether the action removes a row from the outbox, or restores one. The
// outbox's Restore goes by the newest such entry of a message, and refuses if it has no copy.
func (a Action) MovesOutgoing() bool { return a.Content == OutboxCopy || a.Name == OutboxRestore }

// Of returns the row of an action. An action of a later release or of a user gets the zero row.
func Of(name string) Action {
	for _, a := range table {
		if a.Name == name {
			return a
		}
	}
	return Action{}
}

// Names returns the names of all actions.
func Names() []string { return Where(func(Action) bool { return true }) }

// With returns the names of the actions that have one of these kinds of content.
func With(kinds ...Content) []string {
	return Where(func(a Action) bool { return slices.Contains(kinds, a.Content) })
}

// Where returns the names of the actions that meet a condition, in the order of the table.
func Where(meets func(Action) bool) (names []string) {
	for _, a := range table {
		if meets(a) {
			names = append(names, a.Name)
		}
	}
	return names
}
