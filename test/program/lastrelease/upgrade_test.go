package lastrelease

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/release"
)

// An edit is what a user does to the examples when an upgrade step asks for it.
type edit struct {
	step     string // a name that the step has in backquotes
	old, new string // in all Go files
}

// edits are the only changes that the examples get. After a release, empty this list.
var edits []edit

// upgrade makes the edits in files. It refuses an edit that no step asks for, or that changes nothing.
func upgrade(files map[string][]byte, edits []edit, steps release.Steps) error {
	for _, e := range edits {
		if !steps.Name(e.step) {
			return fmt.Errorf("no upgrade step in CHANGELOG.md names `%s`", e.step)
		}

		found := false
		for name, text := range files {
			if path.Ext(name) == ".go" && bytes.Contains(text, []byte(e.old)) {
				files[name] = bytes.ReplaceAll(text, []byte(e.old), []byte(e.new))
				found = true
			}
		}
		if !found {
			return fmt.Errorf("no example has %q; remove that edit", e.old)
		}
	}
	return nil
}

func TestExamplesAreChangedOnlyByUpgradeSteps(t *testing.T) {
	steps := release.Steps{"- Call `shop.Open` instead of `shop.New`."}
	for name, test := range map[string]struct {
		edit edit
		want string // in the file or in the error
	}{
		"a step asks for it":  {edit{"shop.New", "New()", "Open()"}, "shop.Open()"},
		"no step asks for it": {edit{"shop.Close", "New()", "Open()"}, "no upgrade step"},
		"it changes nothing":  {edit{"shop.New", "Make()", "Open()"}, "no example has"},
	} {
		files := map[string][]byte{"main.go": []byte("shop.New()")}
		err := upgrade(files, []edit{test.edit}, steps)
		if got := fmt.Sprintf("%s, error %v", files["main.go"], err); !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s; want %q", name, got, test.want)
		}
	}
}
