package yekbartest

import (
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// A Failure reports a consumer that breaks a guarantee.
type Failure struct { //nolint:errname // named as in tests
	Check     Check
	Guarantee string // the rule that is broken
	What      string // the fault, and the message that met it
	// Expected and Found are the two states. Both are empty if a message failed instead.
	Expected, Found string
	Likely          string // the usual mistake, and how to repair it
}

// Error returns several lines. Of the states it shows only the lines that differ.
func (f *Failure) Error() string {
	return fmt.Sprintf("yekbartest: the check %q failed\nguarantee: %s\nhappened:  %s\n%slikely:    %s",
		f.Check, f.Guarantee, f.What, snapshot.Compare(lines(f.Expected), lines(f.Found)), f.Likely)
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

var errNotTested = errors.New("NOT TESTED")

func notTested(why string) error { return fmt.Errorf("%w: %s", errNotTested, why) }
