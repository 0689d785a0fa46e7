package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestDenyingServiceStartsLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	const theirs = "#!/bin/sh\nexit 0\n"
	for name, before := range map[string]string{"none before": "", "one before": theirs} {
		for _, killedOnce := range []bool{false, true} {
			path := filepath.Join(t.TempDir(), "policy-rc.d")
			if before != "" {
				if err := os.WriteFile(path, []byte(before), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			restore, err := denyServiceStarts(path)
			if err != nil {
				t.Fatal(err)
			}
			if killedOnce { // the first run never restored
				if restore, err = denyServiceStarts(path); err != nil {
					t.Fatal(err)
				}
			}
			if b, err := os.ReadFile(path); err != nil || string(b) == before {
				t.Errorf("%s: no program denies service starts: %v", name, err)
			}
			if err := restore(); err != nil {
				t.Fatal(err)
			}
			b, err := os.ReadFile(path)
			if before == "" && !errors.Is(err, fs.ErrNotExist) || before != "" && string(b) != before {
				t.Errorf("%s, with a killed run before: %v; after restore the file has %q, error %v; want the first content", name, killedOnce, b, err)
			}
			left, err := os.ReadDir(filepath.Dir(path))
			if err != nil || before == "" && len(left) != 0 || before != "" && len(left) != 1 {
				t.Errorf("%s: restore has left the files %v, error %v", name, left, err)
			}
		}
	}
}

// make test asks for these two kinds.
func TestSomeKindsInstallNoTools(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if l := missing(servers.Kinds()); !slices.Contains(l.packages, "prometheus") {
		t.Errorf("with an empty PATH, all kinds lack %q, want prometheus among them", l.packages)
	}
	l := missing([]servers.Kind{servers.KindPostgreSQL, servers.KindNATS})
	if slices.ContainsFunc(l.packages, func(name string) bool { return name != "postgresql" }) {
		t.Errorf("PostgreSQL and NATS lack %q, want at most postgresql", l.packages)
	}
}
