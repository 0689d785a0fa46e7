package worker

import (
	"context"
	"reflect"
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

// consumerConfig returns the consumer's configuration, unless a wrapper hides it.
func (w *Worker) consumerConfig() (c yekbar.Config, ok bool) {
	if consumer, ok := yekbar.Find[interface{ Config() yekbar.Config }](w.p); ok {
		return consumer.Config(), true
	}
	return c, false
}

// ownConfig returns the settings to remember. They are unknown if a wrapper hides them.
func (w *Worker) ownConfig() settings.Config {
	c, ok := w.consumerConfig()
	if !ok {
		return settings.Config{}
	}
	same := func(f, g any) bool { return reflect.ValueOf(f).Pointer() == reflect.ValueOf(g).Pointer() }
	scope := settings.OwnScope
	switch {
	case c.Scope == nil || same(c.Scope, yekbar.ScopeGlobal):
		scope = settings.NoScope
	case same(c.Scope, yekbar.ScopeTopic) && !w.performsEffects(): // a planned message may have no topic
		scope = settings.TopicScope
	}
	return settings.Config{
		Scope: scope, OwnID: !same(c.ID, yekbar.IDFromTransport) && !same(c.ID, yekbar.IDFromCloudEvents),
		Entity: c.Entity != nil, Rate: w.effects.rate.store != nil, Retention: w.p.Retention(),
	}
}

// checkSettings refuses a worker that would find none of its consumer's claims. It writes
// nothing, so the previous release can still start.
func (w *Worker) checkSettings(ctx context.Context) (err error) {
	r, c := &w.remembered, w.ownConfig()
	if r.all, r.at, err = settings.Read(ctx, w.can.Settings); err != nil {
		return err
	}
	for _, name := range w.claims.names {
		s, stored := r.all[name]
		if !stored || (s.Scope == "" && s.SQLScope == "" && s.Import == (settings.Import{})) {
			continue
		}
		r.own = s
		if s.Import.Mismatch != "" && !s.OtherKeys(c) && w.caps.MaxAttempts > 0 {
			// Another look at a message would use up one of its deliveries at each restart.
			return settings.ImportRefusal(name, s.Import.Mismatch)
		}
		refusal := s.Refusal(name, c, r.at)
		if refusal == nil {
			continue
		}
		for _, claimant := range w.claims.names { // a rename moves the settings before the claims
			switch has, err := settings.HasClaims(ctx, w.can.Settings, claimant, time.Time{}); {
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
func (w *Worker) storeSettings(ctx context.Context) error {
	store, name, c := w.can.Settings, w.p.Name(), w.ownConfig()
	keysMatter := w.remembered.own.Import.Mismatch == "" // a refused worker has made no claims
	if keysMatter && w.remembered.own.OtherKeys(c) {
		var err error
		if keysMatter, err = settings.HasClaims(ctx, store, name, time.Time{}); err != nil {
			return err
		}
	}
	found := w.findKeys(ctx)
	own := w.remembered.own
	var changes []yekbar.Warning
	err := settings.Change(ctx, store, name, func(s *settings.Settings, now time.Time) {
		if !keysMatter {
			s.Scope = c.Scope
			s.OwnID = c.OwnID
		}
		changes = s.Start(name, c, found, now)
		if queues := w.queueHashes(); !slices.Equal(s.Queues, queues) {
			s.Queues = queues
			s.QueuesAt = now
		}
		s.PushLimit = w.pushLimit()
		s.Gap = settings.Gap{} // this start has found none
		own = *s
	})
	if err == nil {
		if own.SwitchedAt.After(w.remembered.own.SwitchedAt) {
			w.log.Info("the claim keys have changed, as confirmed or back to the former ones; the claims that the last release has made are not found")
		}
		w.remembered.own = own
		if changes == nil && own.Scope == "" { // the tables keep no settings
			changes = own.Start(name, c, found, time.Now())
		}
	}
	for _, change := range changes { // also after an error: the next try may find them committed
		w.remembered.logged.Raise(w.log, change)
	}
	return err
}

// fitsImport compares the first message after an import with the imported claims. If it
// would not find them, fitsImport ends the worker and returns false. Only receive calls it.
func (w *Worker) fitsImport(ctx context.Context, jobs []*job) bool {
	imported := &w.remembered.own.Import
	for _, j := range jobs {
		if *imported == (settings.Import{}) {
			break
		}
		mismatch, tells := imported.Compare(j.id())
		if !tells {
			continue
		}
		imported.Mismatch = mismatch
		if mismatch == "" {
			*imported = settings.Import{}
		}
		storing, cancel := recordContext(ctx)
		err := settings.Change(storing, w.can.Settings, w.p.Name(), func(s *settings.Settings, _ time.Time) {
			if s.Import == (settings.Import{}) { // another worker or a person has settled it since the start
				*imported = s.Import
			}
			s.Import = *imported
		})
		cancel()
		if err != nil {
			w.log.Info("the comparison with the imported claims can't be stored; the next start repeats it", "error", err)
		}
		if imported.Mismatch != "" {
			w.fail(settings.ImportRefusal(w.p.Name(), mismatch))
			return false
		}
	}
	return true
}
