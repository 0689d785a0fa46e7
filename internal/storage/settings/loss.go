package settings

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// NothingRestored is the command that ends a false alarm, and accepts a [Gap].
const NothingRestored = "yekbar recover --nothing-restored --reason TEXT"

// Alarm returns the actor that pauses the effects after a loss of claims. Other releases
// recognise the pause by this text, so it must stay.
func Alarm() yekbar.Actor {
	return yekbar.Actor{Name: "yekbar", Reason: "the database was restored, so calls could be made twice: run yekbar recover"}
}

// AlarmIsOpen reports whether a worker has found a loss of claims, and no person has dealt with it.
func (s *Settings) AlarmIsOpen() bool { return !s.LostAt.IsZero() && s.RecoveredAt.IsZero() }

// LossReport returns the report of a loss of claims that a worker has found at a time.
func LossReport(foundAt time.Time) yekbar.Warning {
	return yekbar.Warning{
		Text: fmt.Sprintf("at %s a worker found that claims are missing, as if the database was restored, or failed over, to an earlier moment", words.Time(foundAt)),
		Mend: "after a restore, stop all workers and run yekbar recover --reason TEXT; if you have done that, complete it with --finish. If a person has skipped messages or emptied tables instead, run: " + NothingRestored,
	}
}

// WasRecovered reports whether yekbar recover has dealt with a recent loss of claims.
func (s *Settings) WasRecovered(now time.Time) bool {
	return !s.RecoveredAt.IsZero() && recent(s.LostAt, now)
}

// WithOpenAlarm returns the consumers whose alarm is open, sorted by name.
func WithOpenAlarm(all map[string]Settings) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if s := all[name]; s.AlarmIsOpen() {
			names = append(names, name)
		}
	}
	return names
}

// Recovered notes that yekbar recover has dealt with all losses so far.
func Recovered(ctx context.Context, store Store) error {
	all, _, err := Read(ctx, store)
	if err != nil {
		return err
	}

	for _, name := range WithOpenAlarm(all) {
		err := store.ChangeSettings(ctx, name, func(s *Settings, now time.Time) {
			s.RecoveredAt = now
			s.Gap = Gap{}
		})
		if err != nil {
			return err
		}
	}
	return nil
}
