package audit

import (
	"os"
	"regexp"
	"testing"
)

func TestEachActionHasOneRow(t *testing.T) {
	source, err := os.ReadFile("audit.go")
	if err != nil {
		t.Fatal(err)
	}
	constants := regexp.MustCompile(`(\w+) += "(.*?)"`).FindAllStringSubmatch(string(source), -1)
	for _, c := range constants {
		if rows := Where(func(a Action) bool { return a.Name == c[2] }); len(rows) != 1 {
			t.Errorf("the action %s has %d rows in the table, want one", c[1], len(rows))
		}
	}
	if len(table) > len(constants) {
		t.Errorf("the table has %d rows for %d constants", len(table), len(constants))
	}
}

// Without this, the progress of a replay would count a discarded message as applied.
func TestAnActionThatDiscardsEndsAReplay(t *testing.T) {
	for _, name := range With(Copy, CopyIfHeld) {
		if !Of(name).EndsReplay {
			t.Errorf("the action %q removes a held message, so it needs EndsReplay", name)
		}
	}
}
