package pgxstore

import (
	"encoding/json"
	"slices"

	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// A wakeList names the relays and effects that have new work after a COMMIT.
type wakeList struct {
	everybody bool     // the store didn't run the transaction, so it doesn't know who has work
	relays    bool     // the outbox has new or changed messages
	effects   []string // the names of the effects that were planned
}

func (list *wakeList) isEmpty() bool {
	return !list.everybody && !list.relays && len(list.effects) == 0
}

func (list *wakeList) addEffect(name string) {
	if !slices.Contains(list.effects, name) {
		list.effects = append(list.effects, name)
	}
}

func (list *wakeList) add(more wakeList) {
	list.everybody = list.everybody || more.everybody
	list.relays = list.relays || more.relays
	for _, name := range more.effects {
		list.addEffect(name)
	}
}

// ring wakes the listed relays and effects in this process.
func (list *wakeList) ring(bell *outboxtable.Bell) {
	if list.everybody {
		bell.Ring()
	}
	if list.relays {
		bell.RingRelays()
	}
	for _, name := range list.effects {
		bell.RingEffect(name)
	}
}

// longestPayload is PostgreSQL's limit for a NOTIFY, in bytes.
const longestPayload = 7999

// payload returns the text of a NOTIFY: the effects in JSON, or "" for everybody. Earlier
// releases and the outbox's SQL function send "" too. Relays wake at every NOTIFY.
func (list *wakeList) payload() string {
	text, err := json.Marshal(list.effects)
	if list.everybody || err != nil || len(text) > longestPayload {
		return ""
	}
	return string(text)
}

// parseWakeList reads the text of a NOTIFY. A text that it can't decode, such as "", wakes
// everybody.
func parseWakeList(payload string) *wakeList {
	var effects []string
	err := json.Unmarshal([]byte(payload), &effects)
	return &wakeList{everybody: err != nil, effects: effects}
}
