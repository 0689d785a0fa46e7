package yekbar

import (
	"context"
	"errors"
)

// A PositionStore remembers up to where a consumer has acknowledged its
// messages. So a worker notices if the database was restored to an earlier
// moment, or if a standby took over that lacked the last transactions.
type PositionStore interface {
	// SavePositions stores positions by partition. Other partitions keep theirs.
	SavePositions(ctx context.Context, consumer string, positions map[string]string) error
	// Positions returns the saved positions by partition.
	Positions(ctx context.Context, consumer string) (map[string]string, error)
}

// ErrBehindBroker means that the broker counts messages as acknowledged that
// have no claim in the database.
var ErrBehindBroker = errors.New("yekbar: the database is behind the broker")
