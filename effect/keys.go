package effect

import (
	"crypto/sha256"
	"sync"

	"github.com/yekbar-go/yekbar"
)

// keptKeys is how many keys sentKeys remembers. When it is full, it forgets all of them.
const keptKeys = 1000

// sentKeys remembers the latest calls of this process, by their keys.
type sentKeys struct {
	mu    sync.Mutex
	calls map[string]sentCall
}

type sentCall struct {
	id      string
	payload [sha256.Size]byte
}

// swap remembers a call, and returns the previous call with the same key.
func (s *sentKeys) swap(key string, c sentCall) (last sentCall, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, ok = s.calls[key]
	if s.calls == nil || len(s.calls) >= keptKeys {
		s.calls = map[string]sentCall{}
	}
	s.calls[key] = c
	return last, ok
}

// checkKey warns if Config.Key gave one key to different calls.
func (p *performer[Tx]) checkKey(c *Call) {
	if p.effect.config.Key == nil {
		return
	}

	this := sentCall{id: c.ID, payload: sha256.Sum256(c.Payload)}
	last, ok := p.effect.sent.swap(c.Key, this)
	if !ok {
		return
	}

	// Both ID and payload must differ. Two effects with the same payload may share a key on
	// purpose, and a person may have corrected one effect's payload.
	if last.id != this.id && last.payload != this.payload {
		p.warnings.Saw(p.log, yekbar.Warning{
			Text: "two different calls have the same idempotency key, so the destination may ignore the second",
			Mend: "let effect.Config.Key return another key for each call, and look for both calls at the destination",
		}, "message", this.id, "other_message", last.id)
	}
}
