package pgxstore

import (
	"encoding/json"
	"slices"

	"github.com/yekbar-go/yekbar/outbox"
)

// news says for whom commits have made work.
type news struct {
	everybody bool // the store didn't run the transaction, so it doesn't know
	relays    bool
	effects   []string
}

func (n *news) isEmpty() bool { return !n.everybody && !n.relays && len(n.effects) == 0 }

func (n *news) addEffect(name string) {
	if !slices.Contains(n.effects, name) {
		n.effects = append(n.effects, name)
	}
}

func (n *news) add(more news) {
	n.everybody = n.everybody || more.everybody
	n.relays = n.relays || more.relays
	for _, name := range more.effects {
		n.addEffect(name)
	}
}

func (n *news) ring(bell *outbox.Bell) {
	if n.everybody {
		bell.Ring()
	}
	if n.relays {
		bell.RingRelays()
	}
	for _, name := range n.effects {
		bell.RingEffect(name)
	}
}

// longestPayload is PostgreSQL's limit for a NOTIFY, in bytes.
const longestPayload = 7999

// payload returns the text of a NOTIFY: the effects in JSON, or "" for everybody. Earlier
// releases and the outbox's SQL function send "" too. Relays wake at every NOTIFY.
func (n *news) payload() string {
	text, err := json.Marshal(n.effects)
	if n.everybody || err != nil || len(text) > longestPayload {
		return ""
	}
	return string(text)
}

// newsOf reads a payload.
func newsOf(payload string) *news {
	var effects []string
	err := json.Unmarshal([]byte(payload), &effects)
	return &news{everybody: err != nil, effects: effects}
}
