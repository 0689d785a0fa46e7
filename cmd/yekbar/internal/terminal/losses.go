package terminal

import (
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// losses prints each loss. Those in a row that have the same advice share it.
func (p *Printer) losses(all []operate.Loss) {
	for i, l := range all {
		found := ""
		if !l.At.IsZero() {
			found = " (found at " + words.Time(l.At) + ")"
		}
		p.Say("MISSING: %s%s", l.Text, found)

		last := i == len(all)-1 || all[i+1].Mend != l.Mend
		if last && l.Mend != "" {
			p.Say("→ %s\n", l.Mend)
		}
	}
}
