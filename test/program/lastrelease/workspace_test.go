package lastrelease

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/release"
)

const (
	top    = "../../.."
	module = "github.com/yekbar-go/yekbar"
	// userModule has the release's examples. It is not below module, so the compiler refuses an import
	// of today's internal packages.
	userModule = "example.com/user"
)

// newWorkspace returns a temporary folder with the release's examples, after the upgrade steps. Its
// go.work joins them with the libraries of the working tree.
func newWorkspace(t *testing.T) string {
	t.Helper()
	files := readExamples(t)
	must.Succeed(t, upgrade(files, edits, must.Get(release.ReadSteps(top))))
	for name, text := range files {
		files[name] = bytes.ReplaceAll(text, []byte(`"`+module+"/examples"), []byte(`"`+userModule+"/examples"))
	}

	// The module requires nothing, because the workspace has today's requirements.
	delete(files, "examples/go.mod")
	files["go.mod"] = []byte("module " + userModule + "\n\ngo 1.27.0\n")
	files["go.work.sum"] = must.Get(os.ReadFile(filepath.Join(top, "go.work.sum")))

	folder := t.TempDir()
	for name, text := range files {
		file := filepath.Join(folder, name)
		must.Succeed(t, os.MkdirAll(filepath.Dir(file), 0o755))
		must.Succeed(t, os.WriteFile(file, text, 0o644))
	}

	today := strings.Split(strings.TrimSpace(string(output(t, goCommand(t, top, "list", "-m", "-f", "{{.Dir}}")))), "\n")
	withORMs := must.Get(filepath.Abs(filepath.Join(top, "test", "thirdparty"))) // it requires bun and ent
	output(t, goCommand(t, folder, append([]string{"work", "init", ".", withORMs}, today...)...))
	return folder
}

// readExamples returns the files of the release's examples, by their paths. It needs a clone that
// has the commit. The example for Pub/Sub is left out, because the workspace lacks its libraries.
func readExamples(t *testing.T) map[string][]byte {
	t.Helper()
	packed := output(t, exec.CommandContext(t.Context(), "git", "-C", top, "archive", "--format=zip", "-0", release.Commit, "examples", ":!examples/pubsub"))
	archive := must.Get(zip.NewReader(bytes.NewReader(packed), int64(len(packed))))

	files := map[string][]byte{}
	for _, file := range archive.File {
		if file.Mode().IsRegular() {
			files[file.Name] = must.Get(fs.ReadFile(archive, file.Name))
		}
	}
	return files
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
