package start_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestTheReadmeShowsTheResultOfTheDemo(t *testing.T) {
	t.Parallel()
	servers.Slot(t)
	page := manual.Open(t, "README.md")
	printed := page.Must("yekbar demo")

	// The moments of the kills differ from run to run, and so does the number of deliveries.
	changing := regexp.MustCompile(`delivered [\d,]+ times|\d+ +\d+ right before.*`)
	printed = changing.ReplaceAllString(printed, "")
	for line := range strings.Lines(page.Block("text", "EXACT")) {
		if !strings.Contains(printed, changing.ReplaceAllString(line, "")) {
			t.Errorf("the README shows the line\n%sbut the demo printed\n%s", line, printed)
		}
	}
}
