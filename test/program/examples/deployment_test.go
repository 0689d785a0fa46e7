package examples_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
)

// The rules are those of https://kubernetes.io/docs/concepts/security/pod-security-standards/.
func TestTheDeploymentMeetsPodSecurityRestricted(t *testing.T) {
	t.Parallel()
	deployment := string(must.Get(os.ReadFile("../../../examples/consumer/deployment.yaml")))
	context := regexp.MustCompile(`(?m)^ {10}securityContext:.*\n(?: {12}.*\n)+`).FindString(deployment)
	for _, required := range []string{
		"runAsNonRoot: true", "allowPrivilegeEscalation: false", "capabilities: {drop: [ALL]}", "seccompProfile: {type: RuntimeDefault}",
	} {
		if !strings.Contains(context, required) {
			t.Errorf("the container's securityContext lacks %q", required)
		}
	}
	forbidden := regexp.MustCompile(`\b(?:host[A-Z]\w+|privileged|procMount|sysctls|seLinuxOptions|appArmorProfile|volumes|initContainers):|runAsUser: 0\b`)
	if found := forbidden.FindString(deployment); found != "" || strings.Count(deployment, "image:") != 1 {
		t.Errorf("the Deployment has %q or another container: check that against the standard", found)
	}
}

// A DynamicUser can't read the files of root, so systemd must hand over each one that the
// settings name. A relay without these files must start too.
func TestTheSystemdUnitHandsOverSecrets(t *testing.T) {
	t.Parallel()
	unit := string(must.Get(os.ReadFile("../../../packaging/yekbar-relay.service")))
	files := regexp.MustCompile(`(?:_file|passfile)=(\S+)`).FindAllStringSubmatch(string(must.Get(os.ReadFile("../../../packaging/relay.env"))), -1)
	if len(files) == 0 {
		t.Error("relay.env doesn't show how to give a password in a file")
	}
	for _, file := range files {
		name, ok := strings.CutPrefix(file[1], "/run/credentials/yekbar-relay.service/")
		if !ok || !strings.Contains(unit, "\nLoadCredential="+name+":/etc/yekbar/"+name+"\n") || !strings.Contains(unit, "\nSetCredential="+name+":") {
			t.Errorf("the unit doesn't load %s, or has no default for it", file[1])
		}
	}

	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("NOT TESTED: no program systemd-analyze in PATH")
	}
	path := filepath.Join(t.TempDir(), "yekbar-relay.service")
	if err := os.WriteFile(path, []byte(strings.Replace(unit, "/usr/bin/yekbar", analyze, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	// It only warns of a line that it ignores.
	if out, err := exec.CommandContext(t.Context(), analyze, "verify", path).CombinedOutput(); err != nil || strings.Contains(string(out), "yekbar-relay") {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}
