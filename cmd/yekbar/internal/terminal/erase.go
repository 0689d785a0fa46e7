package terminal

import (
	"fmt"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/storage/erasure"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
)

// erased prints the erased messages, also before an error. It returns err.
func (p *Printer) erased(r operate.Erased, err error) error {
	if (err != nil && len(r.Messages) == 0) || p.Object(r) {
		return err
	}
	p.warn(r.Warnings...)
	for _, m := range r.Messages {
		done := "erased"
		if m.Discarded {
			done = "discarded and erased"
		}
		p.Say("%v: %s", m, wouldBe(r.DryRun, done))
	}
	if r.Unlisted > 0 {
		p.Say("%d more of this ordering key: %s", r.Unlisted, wouldBe(r.DryRun, "erased"))
	}
	for _, m := range r.Left {
		p.Say("%v: left; it may be a copy, or another message", m)
	}
	if len(r.Left) > 0 {
		p.Say("To erase a copy that is left, run the command with its ID.")
	}
	if len(r.Messages) == 0 {
		p.Say("no stored message has this ordering key")
	}
	if r.KeyLinks && err == nil {
		p.Say("the links by which yekbar find knows this key: %s", wouldBe(r.DryRun, "erased"))
	}
	if r.Keyless == nil {
		return err
	}
	p.Say("\nNot searched, because they keep no ordering key:")
	for _, rows := range [][2]string{
		{schema.Results, "results of applied messages"},
		{schema.Attempts, "errors of messages that the broker still has"},
		{schema.AuditLog, "audit entries of replays and resolved effects"},
	} {
		n := fmt.Sprint(r.Keyless[rows[0]])
		if r.Keyless[rows[0]] == erasure.MostKeyless {
			n += " or more"
		}
		p.Say("    %s: %s", rows[1], n)
	}
	p.Say("    messages without an ordering key, also those that could not be decoded")
	p.Say("If some of them belong to this key, erase them by their IDs.")
	return err
}

func (p *Printer) expired(r operate.Expired) {
	p.Say("%s in the audit log and %s %s", words.Plural(r.Copies, "copy", "copies"), words.Plural(r.Dead, "dead message", "dead messages"), wouldBe(r.DryRun, "removed"))
}

func wouldBe(dryRun bool, done string) string {
	if dryRun {
		return "would be " + done
	}
	return done
}
