package sim

import (
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A role is a consumer or an effect, whatever its name is.
type role int

const (
	consumerRole role = iota
	effectRole
)

// names has the two names of each role. A rename goes from one to the other.
var names = [...][2]string{consumerRole: {"orders", "sales"}, effectRole: {"charges", "payments"}}

func roleOf(name string) (r role, ok bool) {
	for r, both := range names {
		if name == both[0] || name == both[1] {
			return role(r), true
		}
	}
	return 0, false
}

func otherName(name string) string {
	r, _ := roleOf(name)
	if name == names[r][0] {
		return names[r][1]
	}
	return names[r][0]
}

// A release is a version of the service's program.
type release struct {
	name      [2]string // by role
	takesOver string
	renamed   [2]bool // the role has its other name in FormerNames
	onlySends bool    // it has no consumer of the orders

	scope                    string // "", "global" or "topic"
	ownID                    bool   // a function that keeps the keys
	otherKeys                bool   // it doesn't keep them
	otherHeader              bool   // the ID is in a header that no message has
	fallback                 bool   // FirstID also looks into that header
	keepsLong, entity, rated bool
}

func (c *config) firstRelease() release {
	r := release{name: [2]string{names[consumerRole][0], names[effectRole][0]}, ownID: c.on["registry"], rated: c.on["rate"], entity: c.on["versions"]}
	if c.on["topic"] {
		r.scope = "topic"
	}
	return r
}

func (r release) formerNames(of role) []string {
	if !r.renamed[of] {
		return nil
	}
	return []string{otherName(r.name[of])}
}

// topicScope is how the keys of claims begin with the feature "topic".
const topicScope = "orders|"

// bare returns the ID in the key of a claim.
func bare(key string) string { return strings.TrimPrefix(key, topicScope) }

// claimKey is the reverse of bare, for a message.
func (c *config) claimKey(id string) string {
	if c.on["topic"] {
		return topicScope + id
	}
	return id
}

// consumerConfig adds the settings of the process's release.
func (p *process) consumerConfig(c yekbar.Config) yekbar.Config {
	r := p.release
	switch r.scope {
	case "global":
		c.Scope = yekbar.ScopeGlobal
	case "topic":
		c.Scope = yekbar.ScopeTopic
	}
	switch {
	case r.otherKeys:
		c.ID = func(m *yekbar.Message) (string, string, error) { return "other", m.ID, nil }
	case r.otherHeader:
		c.ID = yekbar.IDFromHeader("other")
	case r.ownID:
		c.ID = p.idOf
	default:
		c.ID = yekbar.IDFromTransport
	}
	if r.fallback {
		c.ID = yekbar.FirstID(c.ID, yekbar.IDFromHeader("other"))
	}
	switch {
	case p.on["retention"] && r.keepsLong:
		c.Retention = retention + time.Minute
	case p.on["retention"]:
		c.Retention = retention
	case r.keepsLong:
		c.Retention = yekbar.KeepForever
	}
	if r.entity {
		c.Entity = p.entityOf
	}
	if p.on["versions"] {
		c.Observer = unhandled{}
	}
	if p.on["hanging"] {
		c.Type = p.typeOf
	}
	return p.withDoubts(p.withFields(c))
}
