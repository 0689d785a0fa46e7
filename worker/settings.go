package worker

import (
	"context"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/records/settings"
	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// This file compares the worker with what the database remembers of its consumer.

// remembered has the stored settings, as they were read at the start.
type remembered struct {
	all map[string]settings.Settings
	own settings.Settings // or those of a former name
	at  time.Time

	logged warning.Set // changes; yekbar doctor reads them from the settings
}

// checkSettings refuses a worker that would find none of its consumer's claims. It writes
// nothing, so the previous release can still start.
func (d *deployChecks) checkSettings(ctx context.Context) (err error) {
	r, c := d.remembered, d.present
	if r.all, r.at, err = settings.Read(ctx, d.can.Settings); err != nil {
		return err
	}
	for _, name := range d.claims.names {
		s, stored := r.all[name]
		if !stored || (s.Scope == "" && s.SQLScope == "" && s.Import == (settings.Import{})) {
			continue
		}
		r.own = s
		if s.Import.Mismatch != "" && !s.OtherKeys(c) && d.caps.MaxAttempts > 0 {
			// Another look at a message would use up one of its deliveries at each restart.
			return settings.ImportRefusal(name, s.Import.Mismatch)
		}
		refusal := s.Refusal(name, c, r.at)
		if refusal == nil {
			continue
		}
		for _, claimant := range d.claims.names { // a rename moves the settings before the claims
			switch has, err := settings.HasClaims(ctx, d.can.Settings, claimant, time.Time{}); {
			case err != nil:
				return err
			case has:
				return refusal
			}
		}
	}
	return nil
}

// storeSettings remembers this start, and warns of what has changed. yekbar doctor finds these
// warnings in the settings, so a restart doesn't end them.
func (d *deployChecks) storeSettings(ctx context.Context) error {
	store, name, c := d.can.Settings, d.consumer, d.present
	keysMatter := d.remembered.own.Import.Mismatch == "" // a refused worker has made no claims
	if keysMatter && d.remembered.own.OtherKeys(c) {
		var err error
		if keysMatter, err = settings.HasClaims(ctx, store, name, time.Time{}); err != nil {
			return err
		}
	}
	found := d.findKeys(ctx)
	own := d.remembered.own
	var changes []yekbar.Warning
	err := settings.Change(ctx, store, name, func(s *settings.Settings, now time.Time) {
		if !keysMatter {
			s.Scope = c.Scope
			s.OwnID = c.OwnID
		}
		changes = s.Start(name, c, found, now)
		if queues := queueHashes(d.source); !slices.Equal(s.Queues, queues) {
			s.Queues = queues
			s.QueuesAt = now
		}
		s.PushLimit = d.pushLimit
		s.Gap = settings.Gap{} // this start has found none
		own = *s
	})
	if err == nil {
		if own.SwitchedAt.After(d.remembered.own.SwitchedAt) {
			d.log.Info("the claim keys have changed, as confirmed or back to the former ones; the claims that the last release has made are not found")
		}
		d.remembered.own = own
		if changes == nil && own.Scope == "" { // the tables keep no settings
			changes = own.Start(name, c, found, time.Now())
		}
	}
	for _, change := range changes { // also after an error: the next try may find them committed
		d.remembered.logged.Raise(d.log, change)
	}
	return err
}
