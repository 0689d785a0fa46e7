package install

import (
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const checkPin = "sh test/cmd/pin/pin.sh check"

// wantRefusal runs a command in the clone. It must fail, and print the words.
func (u *user) wantRefusal(command, words string) {
	u.t.Helper()
	if said := u.run("yekbar", "! "+command+" 2>&1"); !strings.Contains(said, words) {
		u.t.Errorf("%s printed %q, want %q", command, said, words)
	}
}

func TestThePinCoversAllShippedFiles(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.pin()
	const change = `for f; do echo >>"$f"; done; git add .; git commit --quiet -m Change`
	u.run("yekbar", change+"; echo >ci.log; "+checkPin+"; rm ci.log",
		"README.md", "docs/start/install.md", "Makefile", ".ci/run", "worker/new_test.go", "cmd/yekbar/main.go", "examples/shop/main.go")
	for _, file := range []string{"doc.go", "console/persian.txt", "console/templates/new.html", "console/static/help.md",
		"store/schema/migrations/sqlite/0001_up.sql", "otelyekbar/monitoring/new.json", "broker/natsbroker/go.mod"} {
		u.run("yekbar", change, file)
		u.wantRefusal(checkPin, file)
		u.run("yekbar", "git reset --quiet --hard HEAD^")
	}
	u.run("yekbar", "echo >console/templates/new.html")
	u.wantRefusal("make pin", "commit these first")
	u.run("yekbar", "git checkout --quiet --orphan rewritten; git commit --quiet -m Squash")
	u.wantRefusal(checkPin, "not in the history")
}

func TestRelease(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.Slot(t) // it compiles for a minute
	u := newUser(t)
	// The next minor version, and at least v0.3.
	minor := u.run("yekbar", `(echo v0.2; git tag --list --sort=version:refname 'v[0-9]*') | tail -n 1 | awk -F. '{ print $1 "." $2+1 }'`)
	version := minor + ".0"
	// The machine's module cache must never see this version: go would prefer it to the real one.
	u.env = []string{
		"GOPROXY=" + u.run(".", `echo "file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"`), "GOSUMDB=off",
		"GOMODCACHE=" + filepath.Join(u.home, "modules"), "GOFLAGS=" + u.run(".", "go env GOFLAGS") + " -modcacherw -trimpath",
	}
	u.run("yekbar", "echo '## Unreleased' >CHANGELOG.md")
	u.wantRefusal("make release VERSION="+version, "CHANGELOG.md")
	const state = "git rev-parse HEAD; git tag; git status --porcelain"
	before := u.run("yekbar", "git commit --quiet --all -m Describe; "+state)
	for _, wrong := range []string{"", "0.3.0", "v0.3", "v0.03.0", "v2.0.0"} {
		u.wantRefusal("make release VERSION="+wrong, "is not a version")
	}
	u.wantRefusal("GOPROXY=off make release VERSION="+version, "GOPROXY=off") // fails after its first tag
	if got := u.run("yekbar", state); got != before {
		t.Fatalf("failed releases have left %q, want %q", got, before)
	}

	u.run("yekbar", `make release VERSION=$1; grep "^## $1 " CHANGELOG.md; test "$(git rev-parse HEAD^)" = $2; `+checkPin, version, strings.Fields(before)[0])
	want := []string{version, "cmd/yekbar/" + version}
	for _, folder := range u.libraries() {
		want = append(want, path.Join(folder, version))
	}
	slices.Sort(want)
	if got := strings.Fields(u.run("yekbar", "git tag --points-at HEAD; git status --porcelain")); !slices.Equal(got, want) {
		t.Errorf("the release has the tags and changes %q, want %q", got, want)
	}

	// A module from before the release doesn't compile with the released root module.
	u.run("yekbar", "git checkout --quiet HEAD^ -- protoyekbar/same_release.go")
	u.wantRefusal("go build ./protoyekbar", "undefined: samerelease.UpgradeAllYekbarModulesTogether")
	u.run("yekbar", "git reset --quiet --hard")

	u.writeConsumer()
	script := commands(t, "docs/start/install.md", "## From a git URL")
	u.wantLibraries(script, version)
	u.wantWorkingProgram()
	if got := u.run(".", "bin/yekbar version"); got != "yekbar "+version+"\nlibrary "+version {
		t.Errorf("the program prints %q, want %s for itself and for the library", got, version)
	}
	// go install ignores go.sum, but a build of the module checks it.
	settings, _, _ := strings.Cut(script, "go get")
	u.run("yekbar", "go list -deps ./cmd/yekbar\n"+settings+"GOWORK=off go -C cmd/yekbar mod tidy -diff; GOWORK=off go -C examples list -deps ./quickstart")

	// Work goes on. The next pin must come after the release, or go would choose the release.
	u.run("yekbar", "echo >>console/persian.txt; echo '## Unreleased' >>CHANGELOG.md; git commit --quiet --all -m Translate")
	u.wantRefusal("make release VERSION="+version, "has tags already")
	u.wantRefusal("make release VERSION=v0.2.9", "comes before the release "+version)
	u.wantRefusal(checkPin, "console/persian.txt")
	u.run("yekbar", `make pin; grep "yekbar $1" cmd/yekbar/go.mod; grep "natsbroker $1" cmd/yekbar/go.mod; `+checkPin, minor+".1-0.")
}
