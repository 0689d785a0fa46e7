package storage

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// Workers and people read a held message, and act on it later. So each change names the version that
// its caller has read, and fails with yekbar.ErrChanged if somebody else has changed the message.

const (
	// AnyVersion changes a message whatever has happened to it since it was read.
	AnyVersion yekbar.Version = ""
	// Unclaimed is the version of a message that has no claim.
	Unclaimed yekbar.Version = "unclaimed"
)

// ContentVersion returns the value for h.Version. A lease doesn't change it, and neither does
// MakeDue. It is made from the content, because the table has no version number.
func ContentVersion(h *yekbar.HeldMessage) yekbar.Version {
	// plannedVersion in pgxstore computes the same in SQL.
	sum := sha256.New()

	// Writing to a hash never fails.
	_, _ = fmt.Fprintf(sum, "%q %q %d %q %d %x\n",
		h.State, h.Reason, h.Attempts, h.Errors, h.Position, h.Fingerprint)
	sum.Write(h.Message.Payload)
	return yekbar.Version(hex.EncodeToString(sum.Sum(nil)[:16]))
}

// HoldVersion returns a version that needs no content. It changes whenever the message is
// replayed or held again, also if it dies of the same error as before. It may be used
// alone, or appended to the ContentVersion.
func HoldVersion(h *yekbar.HeldMessage) yekbar.Version {
	return yekbar.Version(fmt.Sprintf("@%s.%s.%d.%d.%d", h.State, h.Reason, h.Attempts, h.Position, h.At.UnixNano()))
}

// CheckVersion returns yekbar.ErrChanged unless v is AnyVersion, or a version of stored. stored is
// the held message, which the store has locked, or nil.
func CheckVersion(v yekbar.Version, stored *yekbar.HeldMessage) error {
	if v == AnyVersion {
		return nil
	}
	if stored == nil {
		return yekbar.ErrChanged
	}

	// v is a ContentVersion, a HoldVersion, or both in this order. A HoldVersion begins with "@".
	content, _, hasHold := strings.Cut(string(v), "@")
	if content != "" && yekbar.Version(content) != ContentVersion(stored) {
		return yekbar.ErrChanged
	}
	if hasHold && v[len(content):] != HoldVersion(stored) {
		return yekbar.ErrChanged
	}
	return nil
}
