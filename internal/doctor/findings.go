package doctor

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
