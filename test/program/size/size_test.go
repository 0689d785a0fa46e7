// Package size_test measures how much Yekbar adds to a user's program.
package size_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// The linker marks a function that finds methods by reflection. If a program reaches one, it
// keeps all exported methods, also those of the user's other libraries.
var reflectsMethods = regexp.MustCompile(`(?m)^.* -> .* <ReflectMethod>$`)

// link builds testdata/main.go with more files, without symbols. Those would add about 40%.
// culprit is a call that keeps dead methods, or "".
func link(t *testing.T, files ...string) (megabytes float64, culprit string) {
	program := filepath.Join(t.TempDir(), "program")
	build := exec.CommandContext(t.Context(), "go", append([]string{"build", "-ldflags=-s -w -dumpdep", "-o", program, "main.go"}, files...)...)
	build.Dir = "testdata"
	out, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %.2000s", err, out)
	}
	megabytes = float64(must.Get(os.Stat(program)).Size()) / 1e6
	t.Logf("main.go with %v: %.2f MB", files, megabytes)
	return megabytes, string(reflectsMethods.Find(out))
}

// With -v, this test also prints the figure for docs/start/install.md.
func TestAConsumerKeepsNoDeadMethods(t *testing.T) {
	before, _ := link(t)
	after, culprit := link(t, "consumer.go")
	t.Logf("a store, a worker and a source add %.2f MB", after-before)

	if culprit != "" {
		t.Errorf("the linker keeps all methods because of %s; -ldflags=-dumpdep shows its callers", culprit)
	}
}

func TestAServiceWithoutConsoleKeepsNoDeadMethods(t *testing.T) {
	if _, culprit := link(t, "service.go"); culprit != "" {
		t.Errorf("the linker keeps all methods because of %s; -ldflags=-dumpdep shows its callers", culprit)
	}
	if _, culprit := link(t, "template.go"); culprit == "" {
		t.Error("a template was not noticed, so this test shows nothing")
	}
}

// This also covers the adapters and pgxstore, which take too long to link.
func TestNoLibraryFindsMethodsByReflection(t *testing.T) {
	const files = `{{range .GoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	exempt := regexp.MustCompile(`^github.com/yekbar-go/yekbar/(console|cmd|test|bench|examples)(/|$)`)
	reflects := regexp.MustCompile(`"(text/template|html/template|net/rpc|plugin)"|\.MethodByName\(|\.Method\([^)]`)
	for line := range strings.Lines(string(must.Get(exec.CommandContext(t.Context(), "go", "list", "-find", "-f", files, "work").Output()))) {
		pkg, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if found := reflects.Find(must.Get(os.ReadFile(file))); found != nil && !exempt.MatchString(pkg) {
			t.Errorf("%s has %s, so the linker keeps all exported methods of a user's program", file, found)
		}
	}
}
