package sim

import (
	"context"
	"fmt"
	"hash/crc32"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/worker"
)

// This file has the features "tenants", "pool" and "foreign".

// tenantOf is Config.Tenant. All items that time out have one tenant, and the others share three.
// It takes the lock.
func (w *world) tenantOf(m *yekbar.Message) (tenant string, _ error) {
	tenant = fmt.Sprint("tenant ", crc32.ChecksumIEEE(m.Payload)%3)
	w.locked(func() {
		// An effect is unknown until its transaction commits.
		if it := w.itemOfMessage(m); it != nil {
			if it.kind == "timeout" {
				tenant = "slow"
			}
			it.tenant = tenant
		}
	})
	return tenant, nil
}

// isolatesTimeouts reports whether healthy items must go on while such an item times out.
// On SQLite they can't, because a handler that hangs keeps the only writer.
func (w *world) isolatesTimeouts(it *item) bool {
	onSQLite := w.orders.db.bySQL != nil
	return w.on["tenants"] && it.is("m") && w.worker.Order != worker.Strict && !onSQLite
}

// competesWithTimeouts reports whether a stuck handler may have made an item's tenant slow, while
// other items still time out. Slow tenants share their handlers, so the item may wait for those.
func (w *world) competesWithTimeouts(it *item) bool {
	var madeSlow, timeouts bool
	for _, other := range w.items {
		madeSlow = madeSlow || other.kind == "stuck" && other.tenant != "" && other.tenant == it.tenant
		timeouts = timeouts || other.kind == "timeout" && other.done == 0 && !other.discarded
	}
	return madeSlow && timeouts
}

// Pool returns a limit that binds only the workers' turns, not other calls.
func (s store) Pool() (any, int) { return s.p, s.p.connections }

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
