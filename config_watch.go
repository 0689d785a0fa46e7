package yekbar

import (
	"time"

	"github.com/yekbar-go/yekbar/internal/run/hang"
)

// watched returns the configuration with its defaults. The functions that read a message are
// wrapped, so that a call that hangs is reported. They need this watch because they also run
// outside of attempts, for example while a worker receives.
func (c Config) watched(hangs *hang.Watch) Config {
	wrapped := c.withDefaults()
	call := func(name string, m *Message) hang.Call {
		return wrapped.describeCall(name, m, wrapped.Timeout)
	}

	if c.ID != nil {
		wrapped.ID = func(m *Message) (source, id string, err error) {
			hangs.Run(call("Config.ID", m), func() { source, id, err = c.ID(m) })
			return source, id, err
		}
	}
	if c.hasOwnScope() {
		wrapped.Scope = func(m *Message) string {
			return hang.Result(hangs, call("Config.Scope", m), c.Scope, m)
		}
	}
	if c.Fingerprint != nil {
		wrapped.Fingerprint = func(m *Message) []byte {
			return hang.Result(hangs, call("Config.Fingerprint", m), c.Fingerprint, m)
		}
	}
	if c.Ignore != nil {
		wrapped.Ignore = func(m *Message) bool {
			return hang.Result(hangs, call("Config.Ignore", m), c.Ignore, m)
		}
	}

	watchField := func(name string, field Field) Field {
		if field == nil {
			return nil
		}
		return func(m *Message) (value string, err error) {
			hangs.Run(call(name, m), func() { value, err = field(m) })
			return value, err
		}
	}
	wrapped.Type = watchField("Config.Type", c.Type)
	wrapped.OrderingKey = watchField("Config.OrderingKey", c.OrderingKey)
	wrapped.Tenant = watchField("Config.Tenant", c.Tenant)
	return wrapped
}

// describeCall names a call of a user's function, for the report if it hangs.
func (c *Config) describeCall(name string, m *Message, limit time.Duration) hang.Call {
	return hang.Call{Name: name, Message: m.ID, Limit: limit, Log: c.Logger}
}
