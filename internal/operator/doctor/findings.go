package doctor

// A Level says how bad a finding is.
type Level string

const (
	OK      Level = "ok"
	Warning Level = "warning" // it works, but may surprise
	Problem Level = "problem" // it doesn't work, or can lose messages
	// Skipped is for a check that could not be made, although nothing is known to be wrong.
	Skipped Level = "skipped"
)

// A Finding is the result of one check.
type Finding struct {
	Check string `json:"check"`
	Level Level  `json:"level"`
	Text  string `json:"text"`
	Mend  string `json:"mend,omitempty"` // how to fix it; "" if the level is OK
	// Summary is Text without the texts of errors, for people who may not see data.
	Summary string `json:"-"`
}

// Findings are the results of all checks.
type Findings []Finding

// Split separates the checks that were made from those that were skipped. Neither is nil.
func (fs Findings) Split() (made, skipped Findings) {
	made, skipped = Findings{}, Findings{}
	for _, f := range fs {
		if f.Level == Skipped {
			skipped = append(skipped, f)
		} else {
			made = append(made, f)
		}
	}
	return made, skipped
}

// Worst returns the worst level of the checks that were made.
func (fs Findings) Worst() Level {
	worst := OK
	for _, f := range fs {
		if f.Level == Problem || (f.Level == Warning && worst == OK) {
			worst = f.Level
		}
	}
	return worst
}
