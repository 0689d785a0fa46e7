package doctor

import (
	"fmt"
	"io"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/terminal"
	"github.com/yekbar-go/yekbar/internal/words"
)

// A Level says how bad a finding is.
type Level string

const (
	OK      Level = "ok"
	Warning Level = "warning" // it works, but may surprise
	Problem Level = "problem" // it doesn't work, or can lose messages
)

// A Finding is the result of one check.
type Finding struct {
	Check string `json:"check"`
	Level Level  `json:"level"`
	Text  string `json:"text"`
	Mend  string `json:"mend,omitempty"` // how to fix it; "" if the level is OK
}

// Findings are the results of all checks.
type Findings []Finding

// Worst returns the worst level.
func (fs Findings) Worst() Level {
	worst := OK
	for _, f := range fs {
		if f.Level == Problem || f.Level == Warning && worst == OK {
			worst = f.Level
		}
	}
	return worst
}

// WriteJSON writes the findings as one JSON object.
func (fs Findings) WriteJSON(w io.Writer, _ string) error {
	return terminal.WriteJSON(w, map[string]any{"worst": fs.Worst(), "findings": fs})
}

// WriteText writes the findings for people, below the name of the database.
func (fs Findings) WriteText(w io.Writer, database string) error {
	const indent = 24
	if _, err := fmt.Fprintln(w, words.Safe(database)); err != nil {
		return err
	}
	for _, f := range fs {
		if _, err := fmt.Fprintf(w, "%-7s  %-13s  %s\n", f.Level, f.Check, terminal.Wrap(f.Text, indent)); err != nil {
			return err
		}
		if f.Mend != "" {
			if _, err := fmt.Fprintf(w, "%*s%s\n", indent, "", terminal.Wrap("→ "+f.Mend, indent)); err != nil {
				return err
			}
		}
	}
	return nil
}
