package sqlerror

import "fmt"

// A StoreError is an error that sqlstore's Check can return. yekbar doctor shows its Detail,
// because the package's name means nothing to an operator.
type StoreError struct{ Detail error }

// StoreErrorf returns a *StoreError whose Detail is made as by fmt.Errorf.
func StoreErrorf(format string, args ...any) error {
	return &StoreError{Detail: fmt.Errorf(format, args...)}
}

// Error puts the package's name before the Detail.
func (e *StoreError) Error() string { return "sqlstore: " + e.Detail.Error() }

// Unwrap returns the Detail.
func (e *StoreError) Unwrap() error { return e.Detail }
