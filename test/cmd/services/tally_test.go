package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCount runs go test on packages that end in every possible way.
func TestCount(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, code string
		status     int
		last       string
		shows      []string
	}{
		{"passes", `
			func TestA(t *testing.T) { t.Log("quiet") }
			func TestB(t *testing.T) { t.Run("a/b", func(*testing.T) {}); t.Run("a", func(*testing.T) {}) }
			func TestC(t *testing.T) { t.Skip("NOT TESTED: quiet") }
			func TestD(t *testing.T) {
				for range 2 { t.Run("", func(t *testing.T) { t.Skip("NOT TESTED: Oracle is missing") }) }
			}`,
			0, "3 passed, 0 failed, 3 skipped", []string{"ok  \tshop", "NOT TESTED: Oracle is missing (skipped tests: 2)\n"}},
		{"fails", `
			func TestA(t *testing.T) {
				t.Run("good", func(t *testing.T) { t.Log("quiet") })
				t.Run("bad", func(t *testing.T) { t.Error("wrong sum") })
			}
			func TestB(t *testing.T) { t.Run("good", func(*testing.T) {}); t.Error("wrong end") }`,
			1, "2 passed, 2 failed, 0 skipped", []string{"FAILED: shop TestA/bad\n    a_test.go:6: wrong sum\nFAILED: shop TestB\n    a_test.go:8: wrong end\n"}},
		{"holds slots", `
			func hold(t *testing.T) { t.Cleanup(func() { t.Attr("slot", "2s") }) }
			func TestA(t *testing.T) { hold(t) }
			func TestB(t *testing.T) { t.Run("a", hold); t.Run("b", hold) }`,
			0, "3 passed, 0 failed, 0 skipped", []string{"Slots: held for 6 s in all, longest by\n       4 s  shop TestB\n       2 s  shop TestA\n"}},
		{"crashes", `func TestA(t *testing.T) { go panic("out of stock"); select {} }`,
			1, "0 passed, 1 failed, 0 skipped", []string{"out of stock", "TestA", "FAILED: shop"}},
		{"does not compile", `func TestA(t *testing.T) { nothing() }`,
			1, "0 passed, 1 failed, 0 skipped", []string{"undefined: nothing", "FAILED: shop\n"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			module := t.TempDir()
			for name, text := range map[string]string{"go.mod": "module shop\ngo 1.27\n", "a_test.go": "package shop\nimport \"testing\"\n" + test.code} {
				if err := os.WriteFile(filepath.Join(module, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cmd := as(t, "program", "test", "--only", "none", ".", "-vet=off")
			cmd.Dir, cmd.Env = module, append(cmd.Env, "GOWORK=off")
			out, err := cmd.CombinedOutput()
			if cmd.ProcessState.ExitCode() != test.status || !strings.HasSuffix(string(out), "\n"+test.last+"\n") || strings.Contains(string(out), "quiet") {
				t.Errorf("it ended with %v, want status %d, the last line %q, and no log of a test that did not fail:\n%s", err, test.status, test.last, out)
			}
			for _, want := range test.shows {
				if !strings.Contains(string(out), want) {
					t.Errorf("the output lacks %q:\n%s", want, out)
				}
			}
		})
	}
}
