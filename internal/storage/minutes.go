package storage

import (
	"context"
	"time"

	"github.com/yekbar-go/yekbar"
)

// workerMinutes keeps the figures that yekbar status and the console show.
//
// Rows of a former name (see Register) are read with the consumer's new name.
// The methods return rows in any order. from is compared with WorkerMinute.Minute.
type workerMinutes interface {
	// MinuteClock returns the time by the database's clock.
	MinuteClock(ctx context.Context) (time.Time, error)
	// SaveMinutes stores rows with different keys. Each replaces the stored row of its
	// key, unless that has a later SeenAt. So a call that is repeated, or that reaches
	// the database late, does no harm.
	SaveMinutes(ctx context.Context, rows []WorkerMinute) error
	// PruneMinutes deletes some of the rows whose Minute is before a time. more says
	// that there may be others.
	PruneMinutes(ctx context.Context, before time.Time) (more bool, err error)
	// Minutes returns the rows of a width.
	Minutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
	// LastMinutes is Minutes with only the newest row of each worker.
	LastMinutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
	// SumMinutes is Minutes with the rows of each Minute and Consumer added up. It sets
	// these two, the four counts, the highest MaxLag, and HasLag if any row has it. A former
	// name may have a sum of its own.
	SumMinutes(ctx context.Context, width time.Duration, from time.Time) ([]WorkerMinute, error)
}

// A WorkerMinute has the counts of one worker, relay or HTTP handler in one minute of the
// database's clock, and how it was doing at the end. Each also has a row for every ten
// minutes, so that the figures of a day are read from a tenth of the rows.
//
// A row has no payload and no error text. A failed write affects neither messages nor a
// worker's Health.
type WorkerMinute struct {
	// These four are the key.
	Width    time.Duration // one minute or ten
	Minute   time.Time     // the beginning, a multiple of Width
	Consumer string        // "" for a relay
	Worker   string        // random, and new after each restart

	Kind, Release, Host, State string
	Problems, Topics           []string
	Warnings                   []yekbar.Warning
	Setup                      string // the settings that running processes compare; a store only keeps it
	// StartedAt is when the worker began, StateAt is when its State did. SeenAt is up to
	// when the row counts.
	StartedAt, StateAt, SeenAt time.Time

	// Failed counts attempts that will be repeated.
	Applied, Duplicates, Failed, Died int64

	// Lag is the age of the oldest waiting message at SeenAt, and MaxLag is the highest
	// Lag of the row. Both are whole milliseconds. Without HasLag, Lag is unknown.
	Lag, MaxLag time.Duration
	HasLag      bool
}
