package doctor

import (
	"github.com/yekbar-go/yekbar/internal/operator/operate"
)

// standstills reports an unfinished recovery, the pause of everything, and the pause of a copy.
func (e *examination) standstills() {
	o, err := operate.New(e.Store)
	if err != nil { // it is no OperatorStore
		return
	}
	all, err := o.Standstills(e.ctx)
	if err != nil {
		e.unreadable("consumers", err)
	}
	for _, s := range all {
		e.add("consumers", Warning, s.Mend, "%s", s.Text)
	}
}
