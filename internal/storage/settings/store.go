package settings

import (
	"context"
	"time"
)

// A ChangeFunc changes settings while their row is locked.
type ChangeFunc func(s *Settings, now time.Time)

// A Store keeps settings. A renamed consumer gets the settings of its former name.
type Store interface {
	// ReadSettings returns the settings by consumer, without former names, and the time.
	ReadSettings(ctx context.Context) (all map[string]Settings, now time.Time, err error)
	ChangeSettings(ctx context.Context, consumer string, change ChangeFunc) error
	// HasClaims reports whether a consumer has applied a message since a time. For the zero
	// time, a claim in any state counts.
	HasClaims(ctx context.Context, consumer string, since time.Time) (bool, error)
}

// Read is Store.ReadSettings for a caller that goes on after an error. The time is then that of this machine.
func Read(ctx context.Context, s Store) (all map[string]Settings, now time.Time, err error) {
	all, now, err = s.ReadSettings(ctx)
	if now.IsZero() {
		now = time.Now()
	}
	return all, now, err
}
