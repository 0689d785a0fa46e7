package settings

import (
	"cmp"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// This file decides whether a worker makes its claim keys as the workers before it did.

// rollout is how long workers with the former claim keys are expected after a switch.
const rollout = time.Hour

// OtherKeys reports whether a worker with next is known to make its claim keys in another way.
func (c Config) OtherKeys(next Config) bool { return c.keyChange(next) != "" }

// keyChange says what makes the claim keys of next different, or returns "".
func (c Config) keyChange(next Config) string {
	if c.Scope == "" || next.Scope == "" {
		return ""
	}
	return cmp.Or(c.scopeChange(next), c.idChange(next))
}

func (c Config) scopeChange(next Config) string {
	originIsKnown := c.IDFrom != ""
	switch {
	case c.Scope == NoScope && next.Scope == TopicScope:
		return "its claims have no scope, but Config.Scope is now ScopeTopic (ScopeGlobal keeps the claims valid)"
	case c.Scope == TopicScope && next.Scope == NoScope:
		return "its claims were made with ScopeTopic, but Config.Scope now adds no scope"
	case c.Scope != next.Scope, originIsKnown && c.ByOrigin != next.ByOrigin:
		return "Config.Scope has changed"
	}
	return ""
}

func (c Config) idChange(next Config) string {
	// Without IDFrom, the settings say only whether the IDs came from the transport alone.
	before := c.IDFrom
	if before == "" && c.OwnID {
		if next.OwnID {
			return ""
		}
		return "Config.ID is no longer set"
	}
	before = cmp.Or(before, messageids.InTransport)

	if messageids.SamePlaces(before, next.IDFrom) {
		return ""
	}
	return fmt.Sprintf("its claims have IDs from %s, but Config.ID now takes them from %s", before, next.IDFrom)
}

// HasFunction reports whether the claim keys can change although c stays the same.
func (c Config) HasFunction() bool { return c.OwnID || c.Scope == OwnScope }

// FixedKeys reports whether a worker with c surely makes the same claim keys as the workers
// before it.
func (s *Settings) FixedKeys(c Config, now time.Time) bool {
	switchedLately := s.IsConfirmed(now) || recent(s.SwitchedAt, now)
	return !c.HasFunction() && !switchedLately && !s.OtherKeys(c)
}

// SameKeysSince returns the time from which all new claims should have the present keys.
func (s *Settings) SameKeysSince() time.Time {
	if s.SwitchedAt.IsZero() {
		return time.Time{}
	}
	return s.SwitchedAt.Add(rollout)
}

// IsSwitching reports whether a worker with c begins a switch of the claim keys, or starts during
// its rollout.
func (s *Settings) IsSwitching(c Config, now time.Time) bool {
	mayBeEdit := c.HasFunction() && s.IsConfirmed(now)
	return s.OtherKeys(c) || mayBeEdit || now.Before(s.SameKeysSince())
}

// Refusal returns an error if the settings show that a worker with c makes other claim keys than
// the consumer's claims have, and no person has confirmed that.
func (s *Settings) Refusal(consumer string, c Config, now time.Time) error {
	change := s.keyChange(c)
	switch {
	case s.Import != Import{} && c.Scope == TopicScope:
		return ImportRefusal(consumer, hasScope)
	case s.IsConfirmed(now):
		return nil
	case s.Import.Mismatch != "": // the last worker was refused at its first message, and has made no claims
		return nil
	case s.OnlySQL() && s.SQLScope == NoScope && c.Scope != NoScope:
		change = "its claims from SQL have no scope, but Config.Scope adds one (ScopeGlobal adds none)"
	case s.OnlySQL() && s.SQLScope == OwnScope && c.Scope == NoScope:
		change = "its claims from SQL have a scope, but Config.Scope adds none"
	case change == "":
		return nil
	}
	return KeyRefusal(consumer, change)
}

// KeyRefusal is the error of a worker that would not find its consumer's claims. change says why.
func KeyRefusal(consumer, change string) error {
	return fmt.Errorf("%s, so a copy of an earlier message would find no claim, and take effect again. Keep the former claim keys. If no such copy can come, or the handler also claims the old claim key, run: %s",
		change, ConfirmCommand(consumer))
}
