package terminal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/operator/recovering"
	"github.com/yekbar-go/yekbar/internal/records/errortext"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// A Printer prints the results of package operate. It keeps the first error of a
// write, so its methods return none; see Err.
type Printer struct {
	// Out gets the result. Notes gets warnings and hints.
	Out, Notes io.Writer
	// JSON prints the result as one JSON object on one line.
	JSON bool
	// Connection is appended to the commands that are printed, so that they reach
	// the same tables.
	Connection string

	err        error
	listIsOpen bool // see listJSON
}

// Err returns the first error of a write.
func (p *Printer) Err() error { return p.err }

func (p *Printer) keep(err error) { p.err = cmp.Or(p.err, err) }

// Say writes one or more lines of the result.
func (p *Printer) Say(format string, args ...any) {
	_, err := fmt.Fprintf(p.Out, format+"\n", args...)
	p.keep(err)
}

// Note writes a line beside the result.
func (p *Printer) Note(format string, args ...any) {
	_, err := fmt.Fprintf(p.Notes, format+"\n", args...)
	p.keep(err)
}

func (p *Printer) warn(warnings ...string) {
	for _, w := range warnings {
		p.Note("warning: %s", w)
	}
}

// Object prints v if the result must be JSON, and reports whether it did.
func (p *Printer) Object(v any) bool {
	if p.JSON {
		p.keep(WriteJSON(p.Out, v))
	}
	return p.JSON
}

// Print prints the result of a method of operate.Operator, unless err is set. It
// returns err.
func (p *Printer) Print(result any, err error) error {
	if err != nil || p.Object(result) {
		return err
	}
	switch r := result.(type) {
	case operate.Status:
		p.status(r)
	case operate.HeldList:
		p.heldList(r)
	case operate.Causes:
		p.causes(r)
	case operate.Claims:
		p.claims(r)
	case operate.AuditLog:
		p.auditLog(r)
	case operate.EffectList:
		p.effectList(r)
	case operate.OutboxList:
		p.outboxList(r)
	case operate.OutboxStats:
		p.outboxStats(r)
	case operate.Move:
		p.outboxMove(r)
	case operate.Change:
		p.warn(r.Warnings...)
		p.Say("%s: %s", words.ShellQuote(cmp.Or(r.MessageID, r.Consumer, "everything")), r.Outcome)
	case operate.Assumed:
		p.assumed(r)
	case operate.Pruned:
		p.pruned(r)
	case operate.Expired:
		p.expired(r)
	case recovering.Result:
		p.recovery(r)
	case recovering.NothingRestored:
		p.nothingRestored(r)
	case recovering.Rewound:
		p.rewound(r)
	default:
		return fmt.Errorf("a %T can only be printed with --json", result)
	}
	return nil
}

// Explain returns err with commands that reach the same tables, and adds the first
// error of a write.
func (p *Printer) Explain(err error) error {
	if e := (*operate.Error)(nil); errors.As(err, &e) {
		err = &operate.Error{Kind: e.Kind, Parts: []any{e.Text(p.Connection)}}
	}
	if p.err == nil || errors.Is(err, p.err) {
		return err
	}
	return errors.Join(p.err, err)
}

// line returns a command that a person can paste into a shell.
func (p *Printer) line(c operate.Command) string { return c.Line(p.Connection) }

// next prints a command after an empty line.
func (p *Printer) next(label string, c operate.Command) { p.Say("\n%s %s", label, p.line(c)) }

// detail prints an indented line, which is cut if Out is a terminal.
func (p *Printer) detail(label, text string) {
	if width := Columns(p.Out); width > 0 {
		width = max(width-4-len(label), 20)
		if utf8.RuneCountInString(text) > width {
			text = string([]rune(text)[:width-1]) + "…"
		}
	}
	p.Say("    %s%s", label, text)
}

// lastError prints an error, if there is one, with its innermost part first.
func (p *Printer) lastError(text string) {
	if text == "" {
		return
	}
	inner, outer := errortext.Split(text)
	both := words.Safe(inner + "  (" + outer + ")")
	switch width := Columns(p.Out); {
	case outer == "":
		p.detail("", words.Safe(inner))
	case width == 0 || utf8.RuneCountInString(both) <= width-4:
		p.detail("", both)
	default: // a cut line would lose the step that has failed
		p.detail("", words.Safe(inner))
		p.detail("", words.Safe("("+outer+")"))
	}
}
