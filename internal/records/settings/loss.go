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

// Alarm returns the actor that pauses the effects after a loss of claims.
func Alarm() yekbar.Actor {
	return yekbar.Actor{Name: "yekbar", Reason: "the database was restored, so calls could be made twice: run yekbar recover"}
}

// Loss returns the report of a recent loss of claims, also if it was recovered.
func (s *Settings) Loss(now time.Time) (report yekbar.Warning, lost bool) {
	return yekbar.Warning{
		Text: fmt.Sprintf("at %s a worker found that the database was restored, or failed over, to an earlier moment, and had lost claims", words.Time(s.LostAt)),
		Mend: "stop all workers and run yekbar recover. If you have done that, complete it with --finish",
	}, recent(s.LostAt, now)
}

// Recovered notes that yekbar recover has dealt with all losses so far.
func Recovered(ctx context.Context, store Store) error {
	all, _, err := Read(ctx, store)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if s := all[name]; err == nil && !s.LostAt.IsZero() && s.RecoveredAt.IsZero() {
			err = Change(ctx, store, name, func(s *Settings, now time.Time) { s.RecoveredAt, s.LostAfter = now, "" })
		}
	}
	return err
}
