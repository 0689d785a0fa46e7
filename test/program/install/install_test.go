package install

import (
	"context"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	yekbar = "github.com/yekbar-go/yekbar"
	root   = "../../.."
)

// A user has a folder with a clone in yekbar, a module in shop, and programs in bin.
// The module cache and the build cache are shared, so only Yekbar's own packages are
// compiled.
type user struct {
	t      *testing.T
	home   string
	origin string   // this repository
	env    []string // more variables for the commands
}

func newUser(t *testing.T) *user {
	t.Helper()
	if shallow, err := exec.Command("git", "rev-parse", "--is-shallow-repository").Output(); err != nil || string(shallow) != "false\n" {
		const missing = "git is missing, or this clone lacks commits of main"
		if servers.Required() {
			t.Fatal(missing)
		}
		t.Skip("NOT TESTED: " + missing)
	}
	origin, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	u := &user{t: t, home: t.TempDir(), origin: origin}
	u.run(".", `git clone --quiet --shared "$1" yekbar; git -C yekbar checkout --quiet -B main; mkdir shop
		git -C yekbar config user.name Test; git -C yekbar config user.email test@example.com`, origin)
	return u
}

// pin pins the clone's head if it is not pinned. It returns its commit, or its version if it
// is a release.
func (u *user) pin() string {
	u.t.Helper()
	return u.run("yekbar", "make pin >&2; git describe --exact-match --match 'v*' || git rev-parse --short=12 HEAD")
}

// libraries returns the folders of the libraries that are modules of their own.
func (u *user) libraries() []string {
	u.t.Helper()
	return strings.Fields(u.run("yekbar", "ls broker/*/go.mod store/*/go.mod *yekbar/go.mod | sed 's|/go.mod||'"))
}

// wantLibraries runs the page's script with a commit or a version in place of main. Then it
// gets every other library, too.
func (u *user) wantLibraries(script, revision string) {
	u.t.Helper()
	script = strings.ReplaceAll(script, "@main", "@"+revision) + "go build ./...\ngo get"
	libraries := u.libraries()
	for _, folder := range libraries {
		script += " " + yekbar + "/" + folder + "@" + revision
	}
	listed := u.run("shop", script+"\ngo list -m "+yekbar+"/...")
	if strings.Count(listed+"\n", revision+"\n") != len(libraries)+1 {
		u.t.Errorf("go get installed\n%s\nwant the root module and %q, all at %s", listed, libraries, revision)
	}
}

// run runs a script in one of the user's folders, and returns its standard output.
func (u *user) run(folder, script string, args ...string) string {
	u.t.Helper()
	ctx, cancel := context.WithTimeout(u.t.Context(), 10*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	c.Dir = filepath.Join(u.home, folder)
	c.Env = slices.Concat(c.Environ(), []string{"GOWORK=", "MAKEFLAGS=", "GOBIN=" + filepath.Join(u.home, "bin")}, u.env)
	var stderr strings.Builder
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		u.t.Fatalf("in %s, these commands ended with %v:\n%s\nThey printed:\n%s%s", folder, err, script, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// writeConsumer makes shop a module with the README's first consumer. A test of the root
// module compares the README with that file.
func (u *user) writeConsumer() {
	u.t.Helper()
	u.run("shop", `go mod init example.com/shop
		sed 's/^package .*/package shop/' ../yekbar/store/pgxstore/example_test.go >consumer.go
		echo 'package shop; import _ "`+yekbar+`/broker/natsbroker"' >source.go`)
}

func (u *user) wantWorkingProgram() {
	u.t.Helper()
	if said := u.run(".", "bin/yekbar demo --orders 200 --kills 2"); !strings.Contains(said, "EXACT: 200 orders") {
		u.t.Errorf("the demo printed %q, want EXACT", said)
	}
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

var commandBlock = regexp.MustCompile(`(?m)(?:^    .*\n)+`)

// commands returns the first block of commands that follows some words on a page.
func commands(t *testing.T, page, words string) string {
	t.Helper()
	_, rest, _ := strings.Cut(readPage(t, page), words)
	block := commandBlock.FindString(rest)
	if block == "" {
		t.Fatalf("%s has no commands after %q", page, words)
	}
	return block
}

func TestFromAClone(t *testing.T) {
	t.Parallel()
	servers.Slot(t) // it compiles, and runs the demo
	u := newUser(t)
	// This repository is a clone too, and its packages are compiled already.
	u.run(".", `cd "$1"`+"\n"+commands(t, "docs/start/install.md", "## From a clone"), u.origin)
	u.wantWorkingProgram()
	u.writeConsumer()
	u.run("shop", commands(t, "docs/start/install.md", "with the clone in `../yekbar`")+"go build ./...")
}

func TestFromAGitURL(t *testing.T) {
	t.Parallel()
	servers.Slot(t) // it compiles, and runs the demo
	u := newUser(t)
	commit := u.pin()
	u.writeConsumer()
	script := commands(t, "docs/start/install.md", "## From a git URL")
	u.run("shop", script+"go build ./...")
	u.wantWorkingProgram()
	if version := u.run(".", "bin/yekbar version"); !strings.Contains(version, commit) {
		t.Errorf("the program that was built from commit %s prints the version %q, want one with that commit", commit, version)
	}

	// The same from a server, with a commit in place of main, and for every library.
	server := httptest.NewServer(&cgi.Handler{
		Path: filepath.Join(u.run(".", "git --exec-path"), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + u.home, "GIT_HTTP_EXPORT_ALL=1"},
	})
	defer server.Close()
	_, script, _ = strings.Cut(script, "\n")
	u.wantLibraries("url="+server.URL+"/yekbar\n"+script, commit)
}

// These take the newest versions of other modules, which may have to be compiled.
func TestMakeAnExampleYours(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, example := range []string{"quickstart", "consumer", "shop"} {
		t.Run(example, func(t *testing.T) {
			script := commands(t, "examples/"+example+"/README.md", "## Make it yours")
			// The program never ends. Package examples runs it.
			newUser(t).run("shop", "cp ../yekbar/examples/"+example+"/*.* .\n"+strings.Replace(script, "go run .", "go build .", 1))
		})
	}
}
