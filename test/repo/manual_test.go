package repo

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// releasedPaths are named by the HTTP responses of the release, and by the SQL functions of migrations.
var releasedPaths = []string{
	"docs/http-idempotency.md",
	"docs/outbox.md",
}

func TestReleasedPathsStillLeadSomewhere(t *testing.T) {
	t.Chdir(top)
	for _, released := range releasedPaths {
		if _, err := os.Stat(released); err != nil {
			t.Errorf("released programs send their users to %s, which doesn't exist", released)
		}
	}
}

func TestTheContentsListEachPage(t *testing.T) {
	t.Chdir(top + "/docs")
	contents := readFile(t, "README.md")
	for page := range sources(t, ".md") {
		mayBeUnlisted := path.Dir(page) == "." || slices.Contains(releasedPaths, "docs/"+page)
		if !mayBeUnlisted && !strings.Contains(contents, "("+page+")") {
			t.Errorf("docs/README.md doesn't list %s", page)
		}
	}
}

// The package test/harness/manual then makes sure that the test runs every command of the page.
func TestATestFollowsEachTranscript(t *testing.T) {
	t.Chdir(top)
	pageName := regexp.MustCompile(`"([\w/-]+\.md)"`)
	var followed []string
	for file, source := range sources(t, ".go") {
		followsPages := strings.HasPrefix(file, "test/program/manual/") || strings.Contains(source, "/test/harness/manual") ||
			strings.Contains(source, "/test/harness/brokerpage")
		if !followsPages || !strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, match := range pageName.FindAllStringSubmatch(source, -1) {
			followed = append(followed, match[1])
		}
	}

	for page, text := range sources(t, ".md") {
		if strings.Contains(text, "```console") && !slices.Contains(followed, page) {
			t.Errorf("no test follows the transcript of %s: see test/harness/manual", page)
		}
	}
}
