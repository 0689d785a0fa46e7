package sim

import (
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar"
)

// This file has the feature "hanging".

// hangsFor is long enough for the report, which comes 5 s after the timeout.
const hangsFor = 2 * timeout

// typeOf is Config.Type. It hangs for some messages during the storm, and then checks that its worker
// is unhealthy and names this place. It takes the lock.
func (p *process) typeOf(m *yekbar.Message) (string, error) {
	hangs := false
	p.locked(func() {
		it := p.itemOfMessage(m)
		hangs = !it.typeRead && !p.calm() && !p.halted && !p.sheltered && p.random.IntN(10) == 0
		it.typeRead = true
		if hangs {
			p.log("*** %s: Config.Type hangs for %s", p.name, it.name)
			p.hasHung = true
			p.noteFault(hangsFor)
		}
	})
	if !hangs {
		return p.typeInPayload(m), nil
	}

	sleep(hangsFor)
	health := fmt.Sprint(p.app.Health())
	p.locked(func() {
		p.occurred("a function hangs")
		if !strings.Contains(health, "Config.Type hangs at sim.") {
			p.violate("hanging", "Config.Type of %s has hung for %v, and its health is: %s", p.name, hangsFor, health)
		}
	})
	return p.typeInPayload(m), nil
}
