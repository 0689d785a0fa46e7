package verify

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/probe/snapshot"
)

// A Verdict is the outcome of a check, or of all.
type Verdict string

// The verdicts.
const (
	Held      Verdict = "held"
	Broken    Verdict = "broken"
	NotTested Verdict = "not tested"
	SetAside  Verdict = "set aside" // only of a check: the worker recorded a failure in place of the change
)

// A Report has the results of all checks.
type Report struct {
	// Verdict is Broken if a check is. It is Held if all are that were not skipped,
	// or are SetAside and Accepted.
	Verdict  Verdict  `json:"verdict"`
	Error    string   `json:"error,omitempty"` // why the run ended early
	Broker   string   `json:"broker"`
	Database string   `json:"database"`
	Messages int      `json:"messages"`
	Seconds  float64  `json:"seconds"`
	Checks   []Result `json:"checks"`
}

// A Result is the result of one check.
type Result struct {
	Name      string   `json:"name"`
	Guarantee string   `json:"guarantee"`
	Verdict   Verdict  `json:"verdict"`
	Skipped   bool     `json:"skipped,omitempty"`  // by a flag
	Reason    string   `json:"reason,omitempty"`   // why else it was not tested, what was set aside, or why no fault was needed
	Recorded  []string `json:"recorded,omitempty"` // the rows in which the worker has recorded failures
	Accepted  bool     `json:"accepted,omitempty"` // --failures selects these rows
	Failure   *Failure `json:"failure,omitempty"`
	Seconds   float64  `json:"seconds"`
}

// A Failure describes a trial in which the worker did something wrong.
type Failure struct { //nolint:errname // it is a part of the report
	Schedule []string `json:"schedule"`
	Problem  string   `json:"problem"`
	snapshot.Difference
	Seen   []string `json:"-"` // see explain; a report has it in its Error
	Likely string   `json:"likely"`
	Output string   `json:"worker_output,omitempty"` // its end

	explained bool   // explain has nothing to add
	doubt     string // why a longer wait might have changed the result; "": it would not
}

func (f *Failure) Error() string {
	var b strings.Builder
	for i, step := range f.Schedule {
		fmt.Fprintf(&b, "%d. %s\n", i+1, step)
	}
	fmt.Fprintf(&b, "result:    %s\n%s%slikely:    %s", f.Problem, f.Difference, labelled("seen:      ", f.Seen), f.Likely)
	if f.Output != "" && f.Empty() { // a wrong state explains itself
		b.WriteString("\nthe end of the worker's output:\n" + indent(f.Output))
	}
	return b.String()
}

func labelled(label string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return label + strings.Join(lines, "\n"+strings.Repeat(" ", len(label))) + "\n"
}

func indent(text string) string { return "    " + strings.ReplaceAll(text, "\n", "\n    ") }

// details returns "" if there is nothing to explain.
func (r Result) details() string {
	if r.Failure == nil {
		return strings.TrimSpace(r.Reason + "\n" + labelled("recorded:  ", r.Recorded))
	}
	return strings.TrimSpace(r.Reason + "\n" + r.Failure.Error())
}

// open reports whether the check has neither passed nor failed.
func (r Result) open() bool {
	return !r.Skipped && (r.Verdict == NotTested || (r.Verdict == SetAside && !r.Accepted))
}

// count counts checks, without the skipped ones.
func (r *Report) count(v Verdict) (n int) {
	for _, c := range r.Checks {
		if c.Verdict == v && !c.Skipped {
			n++
		}
	}
	return n
}

func (r *Report) finish(seconds float64, err error) {
	r.Seconds = seconds
	r.Verdict = Held
	if err != nil {
		r.Error = err.Error()
	}
	if r.count(Broken) > 0 {
		r.Verdict = Broken
	} else if slices.ContainsFunc(r.Checks, Result.open) {
		r.Verdict = NotTested
	}
}

// WriteText writes the report for people, without its Error.
func (r *Report) WriteText(w io.Writer) error {
	held := r.count(Held)
	broken := r.count(Broken)
	aside := r.count(SetAside)
	judged := held + broken + aside

	// If the run ended before the first verdict, its error says everything.
	if r.Error != "" && judged == 0 {
		return nil
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%s, %s; messages: %d; %.1f s\n\n", r.Broker, r.Database, r.Messages, r.Seconds)

	for _, c := range r.Checks {
		guarantee := c.Guarantee
		if c.Skipped {
			guarantee = "(left out by a flag)"
		}
		fmt.Fprintf(&b, "%-10s  %-18s  %s\n", c.Verdict, c.Name, guarantee)
	}

	for _, c := range r.Checks {
		if details := c.details(); details != "" {
			fmt.Fprintf(&b, "\n%s: %s\n%s\n", c.Name, c.Verdict, indent(details))
		}
	}
	if broken > 1 {
		b.WriteString("\nBegin with the first broken check. The others often have the same cause.\n")
	}

	labels := map[Verdict]string{Held: "HELD", Broken: "BROKEN", NotTested: "COULD NOT JUDGE"}
	fmt.Fprintf(&b, "\n%s: %d held, %d broken, %d not tested", labels[r.Verdict], held, broken, len(r.Checks)-judged)
	if aside > 0 {
		fmt.Fprintf(&b, ", %d set aside", aside)
	}
	b.WriteString(".\n")

	_, err := io.WriteString(w, b.String())
	return err
}

// WriteJSON writes one object on one line.
func (r *Report) WriteJSON(w io.Writer) error { return json.NewEncoder(w).Encode(r) }
