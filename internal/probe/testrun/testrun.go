// Package testrun connects tests with the program that runs them, test/cmd/services.
//
// That program gives a failed test one second try if it has used a real server, and has
// printed nothing but time limits and notes. Every other failure is final.
package testrun

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
)

const (
	// TimeLimit begins the text of a failure that a busy machine can cause. Don't use it
	// for a wait for a message or for its effect: a lost message ends that wait, too.
	TimeLimit = "TIME LIMIT: "
	// Note begins a line of a test's log that reports no failure.
	Note = "NOTE: "
	// Server is the key of the attribute that names a real server of a test.
	Server = "server"
	// SlotTime is the key of the attribute that says how long a test has held a slot, such
	// as "1.5s". Tests that start a server or have a short lease take turns on two slots.
	SlotTime = "slot"
)

// Late puts TimeLimit before an error that a context's deadline has caused. It returns
// other errors, and nil, unchanged.
func Late(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf(TimeLimit+"%w", err)
	}
	return err
}

// Race reports whether this program has the race detector.
func Race() bool {
	build, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
