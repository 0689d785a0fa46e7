package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A lack has what this machine is missing.
type lack struct {
	kinds    []servers.Kind
	names    []string // descriptions of the servers and tools that Debian has
	packages []string // the packages on Debian that have all of it
}

// missing returns the servers that are not here and can be installed. For all kinds, it
// adds the tools that their tests need.
func missing(kinds []servers.Kind) lack {
	var l lack
	for _, kind := range kinds {
		var m *servers.MissingError
		if os.Getenv(kind.Variable()) == "" && errors.As(servers.Installed(kind), &m) {
			l.kinds = append(l.kinds, kind)
			if m.Package != "" {
				l.names = append(l.names, string(kind))
			}
			l.packages = append(l.packages, strings.Fields(m.Package)...)
		}
	}
	if len(kinds) < len(servers.Kinds()) {
		return l
	}
	if !compiles() {
		l.names = append(l.names, "a C compiler (for the race detector and SQLite in C)")
		l.packages = append(l.packages, "gcc", "libc6-dev")
	}
	if _, err := exec.LookPath("make"); err != nil {
		l.names = append(l.names, "make")
		l.packages = append(l.packages, "make")
	}
	for _, client := range servers.MissingClients() {
		l.names = append(l.names, string(client.Kind)+" (for the tests of the manual)")
		l.packages = append(l.packages, client.Package)
	}
	if runtime.GOOS == "linux" {
		for _, tool := range servers.MissingNetworkTools() {
			l.names = append(l.names, tool.Package+" (for the tests that drop packets)")
			l.packages = append(l.packages, tool.Package)
		}
	}
	if _, err := exec.LookPath("prometheus"); err != nil {
		l.names = append(l.names, "Prometheus (for the test of the dashboard and the alert rules)")
		l.packages = append(l.packages, "prometheus")
	}
	var browser *servers.MissingError
	if _, err := servers.FindChromium(); errors.As(err, &browser) && !isUbuntu() {
		l.names = append(l.names, "Chromium (for the tests of the console)")
		l.packages = append(l.packages, strings.Fields(browser.Package)...)
	}
	var python *servers.MissingError
	if _, err := servers.FindPython(); errors.As(err, &python) && !isUbuntu() { // its older releases lack python3-psycopg
		l.names = append(l.names, "Python with database drivers (for the outbox from SQL)")
		l.packages = append(l.packages, strings.Fields(python.Package)...)
	}
	if _, err := os.Stat("/usr/share/i18n/locales/de_DE"); err != nil {
		l.names = append(l.names, "the German locale's source (for a PostgreSQL that speaks German)")
		l.packages = append(l.packages, "locales")
	}
	return l
}

// isUbuntu reports whether the package chromium is only a snap. That can't be installed in a
// container, and would fail the installation of all servers.
func isUbuntu() bool {
	release, _ := os.ReadFile("/etc/os-release") // other systems have none
	return strings.Contains(string(release), "ubuntu")
}

// compiles reports whether this machine can compile and link C.
func compiles() bool {
	cc := os.Getenv("CC")
	if cc == "" {
		cc = "cc"
		if _, err := exec.LookPath(cc); err != nil {
			cc = "gcc"
		}
	}
	cmd := exec.Command(cc, "-x", "c", "-", "-o", os.DevNull)
	cmd.Stdin = strings.NewReader("#include <stdlib.h>\nint main(void) { return abs(0); }\n")
	return cmd.Run() == nil
}

// install installs the packages with apt-get, which needs root.
func install(stderr io.Writer, l lack) error {
	if len(l.packages) == 0 {
		return nil
	}
	apt, err := exec.LookPath("apt-get")
	if err != nil || os.Geteuid() != 0 {
		return fmt.Errorf("this machine lacks %s; install it (Debian, Ubuntu: sudo apt-get install %s), or set YEKBAR_TEST_… to running servers",
			strings.Join(l.names, ", "), strings.Join(l.packages, " "))
	}
	say(stderr, "installing %s", strings.Join(l.packages, " "))
	restore, err := denyServiceStarts("/usr/sbin/policy-rc.d")
	if err != nil {
		return err
	}
	for _, args := range [][]string{
		{"update", "-q"},
		append([]string{"install", "-q", "-y", "--no-install-recommends"}, l.packages...),
	} {
		cmd := exec.Command(apt, args...)
		cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
		out, err := cmd.CombinedOutput()
		if err != nil {
			return errors.Join(fmt.Errorf("apt-get %s: %w; it printed:\n%s", args[0], err, out), restore())
		}
	}
	return restore()
}

// policyMark marks the file that denyServiceStarts writes, so that a later run
// recognises one that a killed run has left.
const policyMark = "# Written by Yekbar's services program for one installation."

// denyServiceStarts stops Debian's packages from starting their daemons when they
// are installed. For that, invoke-rc.d(8) runs this program, and 101 means no.
// restore puts back the file that was there before.
func denyServiceStarts(path string) (restore func() error, err error) {
	saved := filepath.Join(filepath.Dir(path), "policy-rc.d.yekbar-saved")
	restore = func() error {
		err := os.Rename(saved, path)
		if errors.Is(err, fs.ErrNotExist) {
			err = os.Remove(path) // there was no file before
		}
		return err
	}
	before, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case strings.Contains(string(before), policyMark):
		return restore, nil // left by a killed run
	default:
		if err := os.Rename(path, saved); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+policyMark+"\nexit 101\n"), 0o755); err != nil {
		return nil, errors.Join(err, restore())
	}
	return restore, nil
}
