package terminal

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// fieldWidth is the least width of the column with the names.
const fieldWidth = 12

// fields are lines that each have a name and a value.
type fields []field

type field struct{ name, value string }

// add adds a line. It makes the value safe to print.
func (f *fields) add(name, value string) {
	*f = append(*f, field{name, words.Safe(value)})
}

func (f *fields) addf(name, format string, args ...any) {
	f.add(name, fmt.Sprintf(format, args...))
}

// addMessage adds the fields and headers of a message that are set, but not its
// payload.
func (f *fields) addMessage(m *yekbar.Message) {
	for _, line := range []field{
		{"topic", m.Topic}, {"ordering key", m.OrderingKey}, {"source", m.Source}, {"ID", m.ID}, {"type", m.Type}, {"subject", m.Subject},
	} {
		if line.value != "" {
			f.add(line.name, line.value)
		}
	}
	if !m.Time.IsZero() {
		f.add("time", m.Time.Format(time.RFC3339Nano)+" (by the producer's clock)")
	}
	for _, header := range m.Header {
		if utf8.Valid(header.Value) {
			f.addf("header", "%s: %s", header.Name, header.Value)
		} else {
			f.addf("header", "%s: (hex) %x", header.Name, header.Value)
		}
	}
}

// addErrors adds the errors of the last attempts. attempts is the number of all
// attempts. Equal errors in a row share a line.
func (f *fields) addErrors(attempts int, errors []string) {
	first := max(attempts-len(errors), 0) + 1 // some failures count as no attempt
	for _, e := range operate.RepeatedErrors(errors) {
		name := fmt.Sprintf("error %d", first)
		if e.Times > 1 {
			name += fmt.Sprintf("-%d", first+e.Times-1)
		}
		f.add(name, plain.Unstamped(e.Error))
		if !e.First.IsZero() {
			f.add("  when", when(e))
		}
		first += e.Times
	}
}

// when says when an error happened and in which release.
func when(e operate.RepeatedError) string {
	text := words.Time(e.First)
	if last := words.Time(e.Last); last != text {
		text += " to " + last
	}
	if e.Release != "" {
		text += ", in release " + e.Release
	}
	return text
}

// addHeld adds since when a message is held, and when it is due.
func (f *fields) addHeld(d *operate.Details) {
	if d.Reason == yekbar.ReasonTimer {
		f.addf("due", "%s (%s)", words.Time(d.HeldAt.Time), timerDue(d.Now, d.HeldAt))
		return
	}

	f.addf("since", "%s, position %d", ago(d.Now, d.HeldAt), d.Position)
	if d.State == yekbar.StateParked {
		f.addf("due", "%s (%s)", words.Time(d.DueAt.Time), due(d.Now, d.DueAt))
	}
}

// timerDue says when a timer is due. Its DueAt may be that of a worker's next look.
func timerDue(now time.Time, heldAt operate.Time) string {
	if heldAt.After(now) {
		return due(now, heldAt)
	}
	return "overdue for " + words.Age(now, heldAt.Time)
}

func (p *Printer) fields(f fields) {
	width := fieldWidth
	for _, l := range f {
		width = max(width, len(l.name))
	}
	room := columns - width - 2
	for _, l := range f {
		if utf8.RuneCountInString(l.value) > room {
			l.value = wrap(l.value, room, strings.Repeat(" ", width+2))
		}
		p.Say("%-*s  %s", width, l.name, l.value)
	}
}

// field prints a line like those of fields. It neither escapes nor wraps the text.
func (p *Printer) field(name, text string) { p.Say("%-*s  %s", fieldWidth, name, text) }

// sentences prints a field for each text, escaped and wrapped.
func (p *Printer) sentences(name string, texts ...string) {
	for _, text := range texts {
		p.field(name, Wrap(text, fieldWidth+2))
	}
}

// step prints a field with a command.
func (p *Printer) step(name string, c operate.Command) { p.field(name, p.line(c)) }
