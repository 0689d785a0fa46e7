package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// With the feature "hangup", the relay's destination hangs up on one row, and the whole call fails.
// The row must become dead, and the other rows must lose no attempt. There is only one such row,
// because hang-ups on several rows count as an outage as long as no other row passes.
//
// These methods need the lock.

// mayRefuseRow lets a healthy row that was committed become that row.
func (w *world) mayRefuseRow(it *item) {
	if w.on["hangup"] && w.last["hangup"] == nil && it.kind == "" && w.random.IntN(4) == 0 {
		it.kind = "hangup"
		it.failures = -1
		w.last["hangup"] = it
	}
}

// hangsUp reports whether the destination hangs up on a call.
func (w *world) hangsUp(ms []*yekbar.Message) bool {
	bad := w.last["hangup"]
	if bad == nil || bad.failures == 0 {
		return false
	}
	if !slices.ContainsFunc(ms, func(m *yekbar.Message) bool { return string(m.Payload) == bad.name }) {
		return false
	}
	w.hungUpAt = time.Now()
	return true
}

// checkBlame checks that a hang-up costs only that row an attempt.
func (w *world) checkBlame(s outboxtable.Settled) {
	if !strings.Contains(s.Err, broker.ErrHungUp.Error()) {
		return
	}

	if bad := w.last["hangup"]; s.Message.ID != bad.id {
		w.violate("hang-up", "%s loses an attempt, because the destination has hung up on %s", s.Message.ID, bad.name)
	} else if s.Dead {
		w.occurred("a row dies of hang-ups")
	}
}
