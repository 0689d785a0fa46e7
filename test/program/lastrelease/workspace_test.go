package lastrelease

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

const (
	top    = "../../.."
	module = "github.com/yekbar-go/yekbar"
	// userModule has the release's tests. It is not below module, so the compiler refuses an import
	// of today's internal packages.
	userModule = "example.com/user"
)

// newWorkspace returns a temporary folder with a release's black-box tests and examples. Its
// go.work joins them with the libraries of the working tree.
func newWorkspace(t *testing.T, commit string) string {
	t.Helper()
	files := readCommit(t, commit)

	leftOut := map[string]int{}
	for _, s := range selectSources(t, files) {
		if s.leftOut == "" {
			files[s.path] = moveImports(files[s.path])
			continue
		}
		delete(files, s.path)
		if s.isTest() {
			leftOut[s.leftOut]++
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(leftOut)) {
		t.Logf("left out: %d test files that %s", leftOut[reason], reason)
	}

	// All files form one module. It requires nothing, because the workspace has today's requirements.
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return path.Base(name) == "go.mod" || name == "go.work" })
	files["go.mod"] = []byte("module " + userModule + "\n\ngo 1.26.0\n")
	files["go.work.sum"] = must.Get(os.ReadFile(filepath.Join(top, "go.work.sum")))

	folder := t.TempDir()
	for name, text := range files {
		file := filepath.Join(folder, name)
		must.Succeed(t, os.MkdirAll(filepath.Dir(file), 0o755))
		must.Succeed(t, os.WriteFile(file, text, 0o644))
	}

	today := strings.Split(strings.TrimSpace(string(output(t, goCommand(t, top, "list", "-m", "-f", "{{.Dir}}")))), "\n")
	output(t, goCommand(t, folder, append([]string{"work", "init", "."}, today...)...))
	return folder
}

// readCommit returns the files of a commit by their paths. It needs a clone that has the commit.
func readCommit(t *testing.T, commit string) map[string][]byte {
	t.Helper()
	packed := output(t, exec.CommandContext(t.Context(), "git", "-C", top, "archive", "--format=zip", "-0", commit))
	archive := must.Get(zip.NewReader(bytes.NewReader(packed), int64(len(packed))))

	files := map[string][]byte{}
	for _, file := range archive.File {
		if file.Mode().IsRegular() {
			files[file.Name] = must.Get(fs.ReadFile(archive, file.Name))
		}
	}
	return files
}

// moveImports makes a file import the release's helpers and examples instead of today's.
func moveImports(text []byte) []byte {
	for _, folder := range append([]string{"examples"}, helpers...) {
		text = bytes.ReplaceAll(text, []byte(`"`+module+"/"+folder), []byte(`"`+userModule+"/"+folder))
	}
	return text
}

// goCommand returns a call of go in the workspace of a folder.
func goCommand(t *testing.T, folder string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), "GOWORK="+must.Get(filepath.Abs(filepath.Join(folder, "go.work"))))
	return cmd
}

func output(t *testing.T, cmd *exec.Cmd) []byte {
	t.Helper()
	var complaints bytes.Buffer
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &complaints)
	}
	return out
}
