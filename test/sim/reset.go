package sim

import (
	"testing"

	"github.com/yekbar-go/yekbar/yekbartest"
)

// startAfresh resets the tables after an earlier run, whose messages stay acknowledged in the
// broker. The next worker must start without an alarm, and a later restore must still be noticed.
func (w *world) startAfresh(t *testing.T) {
	w.runBriefly("")
	w.acknowledgeByHand(2)

	yekbartest.Reset(t, w.orders.db.Backend)
	w.locked(func() {
		w.log("*** the tables are reset")
		w.memory = memory{}
	})

	w.runBriefly("")
}
