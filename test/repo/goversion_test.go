package repo

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/version"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// go vet reads only the files for this system, and its list of new names lacks whole packages,
// such as crypto/hpke. This test reads all files, and the lists that come with Go. It leaves
// methods and fields to go vet.
func TestNothingIsNewerThanTheGoVersionOfItsModule(t *testing.T) {
	t.Chdir(top)
	since, modules := standardNames(t), sources(t, ".mod")
	goLine := regexp.MustCompile(`(?m)^go (\S+)`)
	for file, source := range sources(t, ".go") {
		folder := filepath.Dir(file)
		for modules[filepath.Join(folder, "go.mod")] == "" {
			folder = filepath.Dir(folder)
		}
		oldest := "go" + goLine.FindStringSubmatch(modules[filepath.Join(folder, "go.mod")])[1]
		for _, name := range tooNew(t, source, oldest, since) {
			t.Errorf("%s uses %s of %s, but its module must build with %s", file, name, since[name], oldest)
		}
	}
	const planted = `package p; import (h "crypto/hpke"; "errors"); var _, _ = h.Seal, errors.Join`
	if got := fmt.Sprint(tooNew(t, planted, "go1.25.0", since), tooNew(t, planted, "go1.26.0", since)); got != "[crypto/hpke.Seal] []" {
		t.Errorf("in the planted file, Go 1.25 and 1.26 lack %s", got)
	}
}

// The later version of go.work must not hide that of a module.
func TestVetKnowsTheGoVersionOfAModule(t *testing.T) {
	for _, code := range []string{`import "bytes"; var _ = new(bytes.Buffer).Peek`, `var _ = new(1)`} {
		vet := exec.CommandContext(t.Context(), "go", "vet", "work")
		vet.Dir, vet.Env = t.TempDir(), append(os.Environ(), "GOWORK=")
		writeFiles(t, vet.Dir, map[string]string{"go.work": "go 1.26.0\nuse .", "go.mod": "module shop\ngo 1.25.0", "shop.go": "package shop; " + code})
		if out, err := vet.CombinedOutput(); err == nil || !strings.Contains(string(out), "requires go1.26") {
			t.Errorf("go vet ended with %v for %s:\n%s", err, code, out)
		}
	}
}

// standardNames returns the first version of each name in the standard library, such as
// "errors.Join".
func standardNames(t *testing.T) map[string]string {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	lists, err := filepath.Glob(filepath.Join(strings.TrimSpace(string(root)), "api", "go1*.txt"))
	if err != nil {
		t.Fatal(err)
	}
	if len(lists) == 0 && os.Getenv("YEKBAR_REQUIRE_SERVICES") == "" {
		t.Skip("NOT TESTED: the folder api is missing in GOROOT, as in a toolchain that go has downloaded")
	}
	since := map[string]string{}
	for _, list := range lists {
		added := strings.TrimSuffix(filepath.Base(list), ".txt")
		for line := range strings.Lines(readFile(t, list)) { // pkg PATH [(SYSTEM)], KIND NAME…
			where, what, _ := strings.Cut(strings.TrimPrefix(line, "pkg "), ", ")
			pkg, _, _ := strings.Cut(where, " ")
			_, what, _ = strings.Cut(what, " ")
			name := pkg + "." + what[:strings.IndexAny(what+" ", " ([")]
			if since[name] == "" || version.Compare(added, since[name]) < 0 {
				since[name] = added
			}
		}
	}
	return since
}

// tooNew returns the names in a file that the oldest version lacks.
func tooNew(t *testing.T, source, oldest string, since map[string]string) (names []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported := strings.Trim(spec.Path.Value, `"`)
		name := path.Base(strings.TrimSuffix(imported, "/v2"))
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}
	for node := range ast.Preorder(file) {
		if s, ok := node.(*ast.SelectorExpr); ok {
			pkg, _ := s.X.(*ast.Ident)
			name := imports[pkg.String()] + "." + s.Sel.Name
			// file.GoVersion is that of a line //go:build.
			if version.Compare(since[name], oldest) > 0 && version.Compare(since[name], file.GoVersion) > 0 {
				names = append(names, name)
			}
		}
	}
	return names
}
