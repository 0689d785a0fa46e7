package settings

import (
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// This file compares a start with the start before it. keys.go has the changes that are refused.

// A risk is a change that gets a warning. A refusal would block the rollback of a release that has
// added the setting.
type risk struct {
	field, text string
	between     func(before, now Config) bool
}

var risks = []risk{
	{"Retention", "Config.Retention is shorter than before, so claims are deleted that a late copy may need",
		func(before, now Config) bool { return before.KeepsLongerThan(now.Retention) }},
	{"Entity", "Config.Entity is no longer set, so an old message can overwrite a newer state",
		func(before, now Config) bool { return before.Entity && !now.Entity }},
	{"Rate", "Config.Rate is no longer set, so the calls have no limit",
		func(before, now Config) bool { return before.Rate && !now.Rate }},
}

func (r risk) warning(consumer string) yekbar.Warning {
	return yekbar.Warning{Text: r.text, Mend: "undo the change. If it is intended, end this warning with: " + ConfirmCommand(consumer)}
}

// ConfirmCommand returns the command that calls [Settings.Confirm].
func ConfirmCommand(consumer string) string {
	return "yekbar consumers confirm " + words.ShellQuote(consumer) + " --identity --reason TEXT"
}

// KeepsLongerThan compares two retentions, either of which may be yekbar.KeepForever.
func (c Config) KeepsLongerThan(retention time.Duration) bool {
	return retention != yekbar.KeepForever && (c.Retention == yekbar.KeepForever || c.Retention > retention)
}

// Start notes the start of a worker that has passed its checks, and returns the warnings that are
// new. edited says that a function of the user makes other claim keys than before.
func (s *Settings) Start(consumer string, c Config, edited bool, now time.Time) (warnings []yekbar.Warning) {
	// A confirmation allows one switch of the claim keys, or the first start under a new name.
	firstStart := s.Scope == ""
	switched := edited || s.OtherKeys(c)
	if switched || firstStart {
		s.ConfirmedAt = time.Time{}
	}
	if switched {
		s.SwitchedAt = now
	}

	if s.Changed == nil {
		s.Changed = map[string]time.Time{}
	}
	for _, r := range risks {
		switch {
		case firstStart:
		case r.between(s.Config, c):
			s.Changed[r.field] = now
			warnings = append(warnings, r.warning(consumer))
		case r.between(c, s.Config): // it was undone
			delete(s.Changed, r.field)
		}
	}

	s.Config = c
	return warnings
}

// Confirm accepts the changes so far, and the next start that finds none of the earlier claims.
func (s *Settings) Confirm(now time.Time) {
	s.Changed = nil
	s.Import = Import{}
	s.ConfirmedAt = now
}

// IsConfirmed reports whether a confirmation still waits for its deploy.
func (s *Settings) IsConfirmed(now time.Time) bool { return recent(s.ConfirmedAt, now) }

// Warnings returns those of the recent changes that were neither undone nor confirmed.
func (s *Settings) Warnings(consumer string, now time.Time) (all []yekbar.Warning) {
	for _, r := range risks {
		if recent(s.Changed[r.field], now) {
			all = append(all, r.warning(consumer))
		}
	}
	return all
}
