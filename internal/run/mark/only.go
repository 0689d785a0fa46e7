package mark

import (
	"errors"
	"slices"
)

// OnlyIs reports whether err is target, and not joined with any other error.
func OnlyIs(err, target error) bool {
	switch e := err.(type) { //nolint:errorlint // errors.Is would accept any one of joined errors
	case interface{ Unwrap() error }:
		return OnlyIs(e.Unwrap(), target)
	case interface{ Unwrap() []error }:
		isOther := func(err error) bool { return !OnlyIs(err, target) }
		return errors.Is(err, target) && !slices.ContainsFunc(e.Unwrap(), isOther)
	}
	return errors.Is(err, target)
}
