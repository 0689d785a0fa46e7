package doctor

import (
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// CheckMessages is the name of the check for messages that a broker has lost.
const CheckMessages = "messages"

// lostMessages reports the losses that no person has confirmed.
func (e *examination) lostMessages() {
	o, err := operate.New(e.Store)
	if err != nil { // it is no OperatorStore
		return
	}

	all, err := o.Losses(e.ctx, "")
	if err != nil {
		e.unreadable(CheckMessages, err)
	}
	for _, l := range all {
		e.add(CheckMessages, Problem, l.Mend, "%s (found at %s)", l.Text, words.Time(l.At))
	}
}
