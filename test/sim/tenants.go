package sim

import (
	"context"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
)

// This file has the feature "foreign".

func (it *item) isForeign(m *yekbar.Message) bool {
	return it.kind == "foreign" && it.failures != 0 && !strings.HasSuffix(string(m.Payload), "+")
}

// checkTenant is Config.CheckTenant. It takes the lock.
func (w *world) checkTenant(_ context.Context, m *yekbar.Message) (err error) {
	w.locked(func() {
		switch it := w.itemOfMessage(m); {
		case !it.isForeign(m):
		case w.on["selfpause"] && w.calm() && time.Since(w.calmSince) > patience/10:
			it.failures = 0 // a consumer that has paused itself makes nothing dead: somebody moves the tenant here
		default:
			w.occurred("a foreign tenant is refused")
			w.about(it.id).failures++
			it.permanent, err = true, yekbar.Permanent(errFails)
		}
	})
	return err
}

// checkAtHome is called when a handler gets a message. It needs the lock.
func (w *world) checkAtHome(it *item, m *yekbar.Message) {
	if it.isForeign(m) {
		w.violate("foreign", "the handler got %s, which belongs to another shard", it.name)
	}
}
