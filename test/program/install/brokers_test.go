package install

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The program of each broker's page builds in a new module, with the page's commands. The tests in
// test/brokers run these programs.
func TestTheBrokersProgramsBuild(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	u := newUser(t)
	goBlock := regexp.MustCompile("(?ms)^```go\n(.*?)^```$")

	for _, file := range must.Get(filepath.Glob(root + "/docs/brokers/*.md")) {
		name := filepath.Base(file)
		if name == "README.md" {
			continue
		}

		page := "docs/brokers/" + name
		program := goBlock.FindStringSubmatch(readPage(t, page))[1]
		u.run(".", `mkdir "$1"`, name)
		if err := os.WriteFile(filepath.Join(u.home, name, "main.go"), []byte(program), 0o600); err != nil {
			t.Fatal(err)
		}
		u.run(name, commands(t, page, "Create the module"))
		u.run(name, "go build ./...")
	}
}
