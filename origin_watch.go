package yekbar

import (
	"regexp"
	"sync"

	"github.com/yekbar-go/yekbar/internal/run/warning"
)

// This file warns if messages of different origins could get the same claim: see OriginHeader.

var mixedOrigins = Warning{
	Text: "messages of several origins (SNS topics, exchanges or streams) share one scope, so one is lost if two have the same ID and payload",
	Mend: "set yekbar.Config.Scope to ScopeOrigin, by the steps of docs/production/change-ids.md. If equal IDs always mean the same message, set Config.IgnoreOrigins",
}

// randomID matches an ID that no other producer makes by chance: a UUID, a ULID or a hash.
var randomID = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){4}|[[:alnum:]]{22}`)

// An originWatch notices origins whose IDs can collide. The zero value is ready.
type originWatch struct {
	mu      sync.Mutex
	bySpace lastOrigins
	byID    lastOrigins // for random IDs, which collide only if a producer copies one
}

// An idSpace is a group of messages whose IDs can collide. id is set only for a random ID.
type idSpace struct{ topic, scope, source, id string }

// note warns if the claim of m could also be that of a message from another origin.
func (w *originWatch) note(m *Message, claim Claim, c *Config, warnings *warning.Set) {
	origin := m.Header.Get(OriginHeader)
	if origin == "" || isGlobal(c.Scope) {
		return
	}

	scope, source, id := SplitIdentity(claim.MessageID)
	space := idSpace{scope: scope, source: source}

	// A user who has chosen a scope knew of the topics. Then only origins within one topic matter.
	if c.Scope != nil {
		space.topic = m.Topic
	}

	seen := &w.bySpace
	if randomID.MatchString(id) {
		space.id = id
		seen = &w.byID
	}

	w.mu.Lock()
	other := seen.swap(space, origin)
	w.mu.Unlock()

	if other != "" && other != origin {
		warnings.Saw(c.Logger, mixedOrigins,
			"consumer", claim.Consumer, "topic", m.Topic, "origin", origin, "other_origin", other)
	}
}

// isGlobal reports whether scope is ScopeGlobal. Calling it wouldn't tell: ScopeTopic also
// returns "" for the empty routing key of a fanout exchange.
func isGlobal(scope func(*Message) string) bool {
	return sameFunc(scope, ScopeGlobal)
}

// lastOrigins has the origin of the last message of each idSpace. When full, it starts anew.
type lastOrigins map[idSpace]string

const maxLastOrigins = 4096

func (l *lastOrigins) swap(space idSpace, origin string) (previous string) {
	previous = (*l)[space]
	if *l == nil || len(*l) >= maxLastOrigins {
		*l = lastOrigins{}
	}
	(*l)[space] = origin
	return previous
}
