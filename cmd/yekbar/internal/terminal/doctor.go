package terminal

import (
	"fmt"
	"io"
	"strings"

	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/text/words"
)

// WriteFindings writes the doctor's findings for people, below the name of the database.
func WriteFindings(w io.Writer, database string, findings doctor.Findings) error {
	const indent = 24
	var b strings.Builder
	fmt.Fprintln(&b, words.Safe(database))
	for _, f := range findings {
		fmt.Fprintf(&b, "%-7s  %-13s  %s\n", f.Level, f.Check, Wrap(f.Text, indent))
		if f.Mend != "" {
			fmt.Fprintf(&b, "%*s%s\n", indent, "", Wrap("→ "+f.Mend, indent))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
