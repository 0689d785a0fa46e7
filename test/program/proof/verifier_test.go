package proof_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A verifier runs yekbar verify in a copy of examples/verify.
type verifier struct {
	*testing.T
	dir      string
	database string
	broker   string // "": the embedded one
	state    string
	flags    []string // of every run
}

func newVerifier(t *testing.T, database string) *verifier {
	servers.Slot(t) // verify starts many processes
	v := &verifier{T: t, dir: t.TempDir(), database: database, state: "SELECT sku, units FROM stock"}
	if out, err := exec.Command("cp", "-R", "../../../examples/verify/.", v.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return v
}

func (v *verifier) write(name, text string) {
	if err := os.WriteFile(filepath.Join(v.dir, name), []byte(text), 0o600); err != nil {
		v.Fatal(err)
	}
}

func (v *verifier) read(name string) string {
	text, err := os.ReadFile(filepath.Join(v.dir, name))
	if err != nil {
		v.Fatal(err)
	}
	return string(text)
}

func goWorker(kind string) []string { return []string{os.Args[0], "worker", kind} }

func (v *verifier) command(worker []string, flags ...string) *exec.Cmd {
	args := []string{"verify", "--database", v.database, "--setup", "schema.sql", "--messages", "messages.json", "--state", v.state}
	if v.broker != "" {
		args = append(args, "--broker", v.broker)
	}
	cmd := exec.CommandContext(v.Context(), servers.Build(v, "cmd/yekbar"), slices.Concat(args, v.flags, flags, []string{"--"}, worker)...)
	cmd.Dir = v.dir
	cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true")
	return cmd
}

// run ends the test if the exit status is not the wanted one.
func (v *verifier) run(status int, worker []string, flags ...string) (stdout, stderr string) {
	v.Helper()
	var out, errOut bytes.Buffer
	cmd := v.command(worker, flags...)
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != status {
		v.Fatalf("%v, want the exit status %d:\n%s%s", err, status, &errOut, &out)
	}
	return out.String(), errOut.String()
}

func (v *verifier) wantParts(text string, parts ...string) {
	v.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			v.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func (v *verifier) wantHeld(worker []string) {
	v.Helper()
	text, _ := v.run(0, worker)
	v.wantParts(text, "HELD: 7 held, 0 broken, 0 not tested.")
}

// shortTimeout saves time with a worker that loses a message: verify waits so long for it.
const shortTimeout = "--timeout=16s"

func (v *verifier) wantBroken(worker []string, check, likely string) {
	v.Helper()
	text, _ := v.run(1, worker, "--json", "--only", check, shortTimeout)
	var report struct {
		Checks []struct {
			Name, Verdict string
			Failure       struct {
				Schedule, Expected, Found []string
				Likely                    string
			}
		}
	}
	if err := json.Unmarshal([]byte(text), &report); err != nil {
		v.Fatal(err)
	}
	for _, c := range report.Checks {
		if f := c.Failure; c.Name == check && c.Verdict == "broken" && len(f.Schedule) > 1 && !slices.Equal(f.Expected, f.Found) {
			v.wantParts(f.Likely, likely)
			return
		}
	}
	v.Errorf("%s has found no wrong state: %s", check, text)
}
