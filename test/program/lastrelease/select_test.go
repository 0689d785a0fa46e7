package lastrelease

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"slices"
	"strings"
	"testing"
)

// helpers are the internal folders that come along with the tests. They share no state and no type
// with the libraries, so a user could have written them.
var helpers = []string{"internal/probe", "internal/run/wait", "store/internal/memfixture"}

// The reasons why a file with tests is left out.
const (
	notPublic     = "test no public package"
	ownModule     = "are in a module outside of go.work"
	inside        = "are inside their package"
	needsInternal = "import an internal package"
	needsSibling  = "need a file that is left out"
)

// A source is a Go file of a release.
type source struct {
	path    string
	syntax  *ast.File
	leftOut string // the reason, or "" if the file is taken
}

func (s *source) isTest() bool { return strings.HasSuffix(s.path, "_test.go") }

// selectSources returns the Go files of a release, and marks those that a user could not have
// written. It doesn't look at today's libraries, so a break can't make it drop a test.
func selectSources(t *testing.T, files map[string][]byte) []*source {
	t.Helper()
	var all []*source
	positions := token.NewFileSet()
	testsByFolder := map[string][]*source{}
	for name, text := range files {
		if path.Ext(name) != ".go" || hasElement(name, "testdata") {
			continue
		}
		syntax, err := parser.ParseFile(positions, name, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}

		s := &source{path: name, syntax: syntax}
		s.leftOut = s.ownReason()
		all = append(all, s)
		if s.isTest() {
			testsByFolder[path.Dir(name)] = append(testsByFolder[path.Dir(name)], s)
		}
	}

	for _, siblings := range testsByFolder {
		leaveOutDependents(positions, siblings)
	}
	return all
}

// ownReason returns the reason to leave the file out, or "". It doesn't look at the siblings.
func (s *source) ownReason() string {
	switch {
	case isBelow(s.path, "examples/pubsub"):
		return ownModule
	case isBelow(s.path, "examples"), isBelow(s.path, helpers...) && !s.isTest():
		return ""
	case !isPublic(s.path):
		return notPublic
	case !strings.HasSuffix(s.syntax.Name.Name, "_test"):
		return inside
	}

	for _, spec := range s.syntax.Imports {
		folder, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
		if ours && !isPublic(folder) && !isBelow(folder, helpers...) {
			return needsInternal
		}
	}
	return ""
}

func isPublic(name string) bool {
	return !hasElement(name, "internal") && !isBelow(name, "bench", "cmd", "test")
}

func hasElement(name, element string) bool {
	return slices.Contains(strings.Split(name, "/"), element)
}

// isBelow reports whether a path is one of the folders, or is in one of them.
func isBelow(name string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(name+"/", folder+"/") })
}
