package yekbar

import (
	"errors"
	"strings"
	"time"
)

// An Actor is the person who changes something by hand, and the reason. Both are
// required and are written to the audit log.
type Actor struct{ Name, Reason string }

// Validate reports a missing name or reason.
func (a Actor) Validate() error {
	if strings.TrimSpace(a.Name) == "" || strings.TrimSpace(a.Reason) == "" {
		return errors.New("yekbar: a name and a reason are required, for the audit log")
	}
	return nil
}

// An AuditEntry records one change that a person made.
type AuditEntry struct {
	ID int64
	At time.Time
	By Actor
	// Action is replay, stop, due, discard, restore, forget, pause, resume or confirm;
	// for effects also done, again or restored. The program yekbar also writes
	// rewind, prune and import. The console writes show, which changes nothing, when
	// it shows a message's values. With Config.Entity there are reset, and outdated, which
	// the consumer itself writes when it skips a held message. Erase and expire remove content.
	Action              string
	Consumer, MessageID string
	// Detail depends on Action. Replay: the payload that was replaced. Discard and
	// forget: a copy of the held message. Done: the answer. Rewind and import: from
	// where. Erasing and expiry remove the Detail and the Errors of a message.
	Detail []byte

	// The other fields are zero in entries that were written before version 5 of the
	// tables, or by an earlier release.

	// Batch is the ID of the bulk replay that a replay or a stop belongs to, or "".
	Batch string
	// These are the Errors, Attempts, At and Reason of the held message before the
	// actions that erase them: replay, again, done, discard and forget.
	Errors   []string
	Attempts int
	HeldAt   time.Time
	HeldAs   string
}

// An AuditFilter selects entries of the audit log.
type AuditFilter struct {
	Consumer string // "": any
	After    int64  // the ID of the last entry of the previous page; 0: begin with the newest
	Limit    int    // 0: no limit

	// A store that was written for an earlier release ignores the other fields.

	MessageID string // "": any. It is fast only together with Consumer.
	Batch     string // "": any
	NoDetail  bool   // don't read Detail, which can be a copy of a payload
}
