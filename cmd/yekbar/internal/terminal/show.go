package terminal

import (
	"cmp"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// Message prints a parked or dead message. If raw is not "", the payload goes to this
// file instead of the terminal; see writeFile. A message that could not be decoded has
// no payload; its undecoded delivery is used instead.
func (p *Printer) Message(d *operate.Details, raw string) error {
	content, name := d.Payload, "payload"
	if d.Reason == yekbar.ReasonUndecodable {
		content, name = d.Raw, "delivery"
	}
	if done, err := p.writeFile("--raw", raw, content); done || err != nil || p.Object(d) {
		return err
	}
	var f fields
	f.add("consumer", d.Consumer)
	f.add("message", d.MessageID)
	f.addf("state", "%s, %s: %s", d.State, d.Reason, reasons.Of(d.Reason).Text)
	f.addHeld(d)
	f.addf("attempts", "%d", d.Attempts)
	f.addErrors(d.Attempts, d.ShortErrors)
	f.addMessage(d.Message)
	f.add("fingerprint", cmp.Or(d.Fingerprint, "none"))
	p.fields(f)
	p.sentences("order", d.OrderNotes...)
	p.advice(d, raw)
	p.payload(name, content, raw, "--raw FILE")
	return d.OriginalsErr
}

// advice prints the commands that a person may want next. raw is the file that has the
// payload, or "".
func (p *Printer) advice(d *operate.Details, raw string) {
	about := func(name string) operate.Command { return operate.Run(name, d.Consumer, d.MessageID) }
	replay, discard := about("dead replay"), about("dead discard").WithReason()
	if d.Doubt != "" && d.Advice != operate.AdviceRetry {
		p.sentences("warning", d.Doubt)
	}
	switch d.Advice {
	case operate.AdviceSeeEffect:
		p.step("next", about("effects show"))
	case operate.AdviceResend:
		p.field("next", "have the producer send it again, then discard this one:")
		p.step("", discard)
	case operate.AdviceReplay:
		if raw != "" {
			p.step("edit it, then", replay.Set("--payload", raw).WithReason())
			return
		}
		p.step("replay", replay.WithReason())
		p.field("", "(to correct the payload first, write it to a file with --raw FILE)")
	case operate.AdviceInspect:
		p.field("next", "find out what its handler has changed. Then replay it, or discard it:")
		p.step("", replay.With("--even-if-applied").WithReason())
		p.step("", discard)
	case operate.AdviceCompare:
		for _, c := range d.Originals {
			p.field("original", "applied at "+words.Time(c.ClaimedAt.Time)+": "+p.line(operate.Run("claims show", d.Consumer, c.MessageID)))
		}
		if len(d.Originals) == 0 {
			p.field("original", "the error above names its ID: "+p.line(operate.Run("claims show", d.Consumer, "ID")))
		}
		p.field("next", "the original's payload is not kept, so look in your data for what it has changed.")
		p.field("", "Then apply this one as well, or discard it:")
		p.step("", replay.With("--even-if-applied").WithReason())
		p.step("", discard)
	default:
		p.step("retry now", about("parked now").WithReason())
	}
}

var claimTexts = map[yekbar.State]string{
	yekbar.StateApplied: "it took effect; duplicates are not applied",
	yekbar.StateParked:  "the database retries it; duplicates are not applied",
	yekbar.StateDead:    "it needs a person's decision; duplicates are not applied",
}

func (p *Printer) claims(all operate.Claims) {
	if len(all.Others) > 0 {
		p.Say("%d claims belong to messages with the ID %s:\n", 1+len(all.Others), words.ShellQuote(all.ID))
	}
	for i, c := range append([]operate.Claim{all.Claim}, all.Others...) {
		if i > 0 {
			p.Say("")
		}
		var f fields
		f.add("consumer", c.Consumer)
		f.add("message", c.MessageID)
		text := claimTexts[c.State]
		if all.MayBeOutdated && c.State == yekbar.StateApplied {
			text = "it took effect, or was skipped as outdated; the workers log each skip"
		}
		f.addf("state", "%s: %s", c.State, text)
		f.add("claimed", ago(all.Now, c.ClaimedAt))
		f.add("fingerprint", cmp.Or(c.Fingerprint, "none"))
		p.fields(f)
		if c.Result != nil {
			p.payload("result", c.Result, "", "--json")
		}
		if c.State != yekbar.StateApplied {
			p.step("show it", operate.ShowCommand(c.State, c.Consumer, c.MessageID))
		}
	}
}
