package repo

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

const rootModule = "github.com/yekbar-go/yekbar"

// Whoever uses this module gets no other module with it.
func TestTheModuleRequiresNothing(t *testing.T) {
	t.Chdir(top)
	b, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if words := strings.Fields(line); len(words) > 0 {
			switch words[0] {
			case "module", "go", "//":
			default:
				t.Errorf("go.mod has %q; nothing but the standard library is used here", strings.TrimSpace(line))
			}
		}
	}
}

// go.mod doesn't prove it: in a workspace, a package can import the neighbouring
// modules without a require.
func TestTheModuleImportsOnlyTheStandardLibraryAndItself(t *testing.T) {
	t.Chdir(top)
	imports, nested := readImports(t)
	for file, imported := range imports {
		if foreign(path.Join(rootModule, path.Dir(file)), nested) {
			continue // the file belongs to another module
		}
		for _, other := range imported {
			if foreign(other, nested) {
				t.Errorf("%s imports %s; code that needs it belongs in a module of its own", file, other)
			}
		}
	}
}

// A module without the constant would compile with the root module of a later release.
func TestEveryPublicModuleNamesItsRelease(t *testing.T) {
	t.Chdir(top)
	imports, nested := readImports(t)
	private := below(`bench|examples|test`)
	for module := range nested {
		folder := strings.TrimPrefix(module, rootModule+"/")
		file := folder + "/same_release.go"
		if !private.MatchString(folder) && !slices.Contains(imports[file], rootModule+"/internal/run/samerelease") {
			t.Errorf("%s is missing; copy it from store/pgxstore", file)
		}
	}
}

// readImports returns the imports of each Go file, and the paths of all modules but the root.
func readImports(t *testing.T) (imports map[string][]string, nested map[string]bool) {
	t.Helper()
	imports, nested = map[string][]string{}, map[string]bool{}
	err := fs.WalkDir(os.DirFS("."), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || file == "." {
			return err
		}
		switch name := entry.Name(); {
		case entry.IsDir() && (name == "testdata" || name[0] == '.' || name[0] == '_'):
			return fs.SkipDir
		case name == "go.mod" && file != name:
			nested[path.Join(rootModule, path.Dir(file))] = true
		case path.Ext(name) == ".go":
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
			if err != nil {
				return err
			}
			for _, spec := range parsed.Imports {
				imports[file] = append(imports[file], strings.Trim(spec.Path.Value, "\"`"))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(imports) == 0 || len(nested) == 0 {
		t.Fatalf("looked at %d files and %d nested modules: this test looks in the wrong place", len(imports), len(nested))
	}
	return imports, nested
}

// foreign reports whether an import is neither of the standard library, whose paths
// have no dot in their first part, nor of this module.
func foreign(imported string, nested map[string]bool) bool {
	if imported == "C" {
		return true
	}
	first, _, _ := strings.Cut(imported, "/")
	if !strings.Contains(first, ".") {
		return false
	}
	if imported != rootModule && !strings.HasPrefix(imported, rootModule+"/") {
		return true
	}
	// The paths of our other modules begin with this module's path.
	for at := imported; at != rootModule; at = at[:strings.LastIndexByte(at, '/')] {
		if nested[at] {
			return true
		}
	}
	return false
}

func TestForeign(t *testing.T) {
	t.Parallel()
	nested := map[string]bool{rootModule + "/store/pgxstore": true}
	for imported, want := range map[string]bool{
		"fmt":                               false,
		"database/sql/driver":               false,
		rootModule:                          false,
		rootModule + "/store/schema":        false,
		rootModule + "/store/pgxstore":      true,
		rootModule + "/store/pgxstore/deep": true,
		rootModule + "ish":                  true,
		"github.com/jackc/pgx/v5":           true,
		"golang.org/x/sync":                 true,
		"C":                                 true,
	} {
		if got := foreign(imported, nested); got != want {
			t.Errorf("%s: foreign %v, want %v", imported, got, want)
		}
	}
}
