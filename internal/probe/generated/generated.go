// Package generated keeps the generated part of a manual's page up to date. A test makes the text, and
// fails if the page has another one. With the flag -update-page, it writes the text into the page.
package generated

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update-page", false, "write generated text into the manual")

// marker ends the part of a page that people write.
const marker = "<!-- The rest of this page is generated: see CONTRIBUTING.md. -->\n"

// Check compares the generated part of a page with text.
func Check(t testing.TB, path, text string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	introduction, rest, found := strings.Cut(string(page), marker)
	if !found {
		t.Fatalf("%s lacks the line %s", path, marker)
	}
	if rest == text {
		return
	}

	if !*update {
		t.Fatalf("%s is out of date. In this test's folder, run: go test -run %s -update-page", path, t.Name())
	}
	if err := os.WriteFile(path, []byte(introduction+marker+text), 0o644); err != nil {
		t.Fatal(err)
	}
}
