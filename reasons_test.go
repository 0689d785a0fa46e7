package yekbar_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/reasons"
	"github.com/yekbar-go/yekbar/internal/storage"
)

func readText(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestEachReasonHasAConstantAndARow(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	constant := regexp.MustCompile(`\b(Reason[A-Z]\w*) += "(.*?)"(?: +// (\w+):)?`)
	declared := map[string]bool{}
	for _, file := range files {
		for _, found := range constant.FindAllStringSubmatch(readText(t, file), -1) {
			name, reason, documented := found[1], found[2], yekbar.State(found[3])
			declared[reason] = true
			if !slices.Contains(reasons.Names(), reason) {
				t.Errorf("%s has no row in the package reasons", name)
			} else if state := storage.StateOf(reason); state != documented {
				t.Errorf("%s is %s by its row, but its comment says %q", name, state, documented)
			}
		}
	}
	for _, reason := range reasons.Names() {
		if !declared[reason] {
			t.Errorf("the reason %q has no constant in the root package", reason)
		}
	}
}

func TestTheRunbookHasEachReasonOfDeadMessages(t *testing.T) {
	const page = "docs/runbooks/dead-letters.md"
	_, table, _ := strings.Cut(readText(t, page), `| reason ("held as") |`)
	table, _, _ = strings.Cut(table, "\n\n")
	for _, reason := range reasons.Names() {
		if storage.StateOf(reason) == yekbar.StateDead && !strings.Contains(table, "`"+reason+"`") {
			t.Errorf("the table of reasons in %s lacks %q", page, reason)
		}
	}
}
