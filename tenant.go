package yekbar

import "sync/atomic"

// This file reads Config.Tenant. Workers and effects act on it; a Consumer alone does not.

// Tenant returns the result of Config.Tenant for m, or "" if m has no tenant. Workers and effects
// call it. If the function fails or panics, the message has no tenant, and is handled all the same.
func (c *Consumer[Tx]) Tenant(m *Message) (tenant string) {
	if c.config.Tenant == nil {
		return ""
	}

	var readErr error
	panicked := permanentIfPanics(func() error {
		tenant, readErr = c.config.Tenant(m.forUsers())
		return nil
	})
	if panicked != nil {
		c.warnings.Saw(c.config.Logger, tenantPanics, "consumer", c.name, "message", m.ID, "error", panicked)
		return ""
	}

	failed := readErr != nil && !isGarbled(readErr)
	if tenant == "" || failed {
		if !c.tenants.found.Load() && c.tenants.missing.Add(1) >= tenantlessLimit {
			c.warnings.Saw(c.config.Logger, tenantNeverFound, "consumer", c.name, "message", m.ID, "error", readErr)
		}
		return ""
	}

	if !c.tenants.found.Swap(true) {
		c.warnings.Clear(tenantNeverFound)
	}
	return tenant
}

// tenantlessLimit is the number of messages after which a Config.Tenant that has never found a
// tenant counts as wrong. A few prove nothing: some kinds of message may have none.
const tenantlessLimit = 50

// A tenantWatch counts the first messages of a consumer, until a message shows that Config.Tenant works.
type tenantWatch struct {
	found   atomic.Bool
	missing atomic.Int64
}

var (
	tenantNeverFound = Warning{
		Text: "Config.Tenant finds no tenant in any message so far, so one tenant can delay all others",
		Mend: "correct its path. If the messages have no tenant, remove Config.Tenant",
	}
	tenantPanics = Warning{
		Text: "Config.Tenant panics for some messages, so these have no tenant, and can delay all others",
		Mend: `correct the function. For a message without a tenant, let it return ""`,
	}
)
