package settings

import (
	"context"
	"maps"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/takeover"
)

// A Gap is a run of messages that the broker counts as acknowledged, but that may have no claims.
// A worker stores the gap that has stopped it, so that a person can accept exactly these messages.
// A permission to start once would not do: a backup could bring it back, and hide its own restore.
type Gap struct {
	From map[string]string `json:"from,omitempty"` // the database's positions
	To   map[string]string `json:"to,omitempty"`   // the broker's positions
}

// A positionStore is the part of storage.Backend that Accept needs. That package imports this one.
type positionStore interface {
	Store
	Positions(ctx context.Context, consumer string) (map[string]string, error)
	SavePositions(ctx context.Context, consumer string, positions map[string]string) error
}

// Accept moves the consumer's stored positions to the end of the gap, so that its workers start.
// It may be repeated.
func (g Gap) Accept(ctx context.Context, store positionStore, consumer string) error {
	saved, err := store.Positions(ctx, consumer)
	if err != nil {
		return err
	}

	to := maps.Clone(g.To)
	if !maps.Equal(saved, g.From) { // another worker has gone on meanwhile
		maps.Copy(to, takeover.Passed(saved, g.To))
	}
	if err := store.SavePositions(ctx, consumer, to); err != nil {
		return err
	}

	return store.ChangeSettings(ctx, consumer, func(s *Settings, _ time.Time) {
		s.Gap = Gap{}
		s.Accepted = g.To
	})
}

// ClaimedFrom returns the positions from which acknowledged messages should have claims. Earlier
// messages belong to another program or to an accepted gap.
func (s *Settings) ClaimedFrom() map[string]string {
	if len(s.Accepted) > 0 {
		return s.Accepted
	}
	return s.Takeover.Positions
}
