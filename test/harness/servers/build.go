package servers

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// builds has a function for each program, by its name, that builds it once.
var builds sync.Map

// Build builds the program in a folder of the repository, such as cmd/yekbar, and returns
// its path. All packages share the file: go build links it again only if the code has changed.
func Build(t testing.TB, folder string, flags ...string) string {
	t.Helper()
	name := filepath.Base(folder) + strings.ReplaceAll(strings.Join(flags, ""), "/", "-")
	build, _ := builds.LoadOrStore(name, sync.OnceValues(func() (string, error) {
		root, err := repository()
		if err != nil {
			return "", err
		}
		f, err := openFolder()
		if err != nil {
			return "", err
		}
		program := filepath.Join(f.base, "bin", name)
		unlock, err := lockFile(program + ".lock")
		if err != nil {
			return "", err
		}
		defer unlock()
		cmd := exec.Command("go", append([]string{"build", "-ldflags=-w", "-o", program}, flags...)...) // -w links faster
		cmd.Dir = filepath.Join(root, folder)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("build %s: %w\n%s", folder, err, out)
		}
		return program, nil
	}))
	program, err := build.(func() (string, error))()
	if err != nil {
		t.Fatal(err)
	}
	return program
}
