// Command services runs a command with real servers for its tests.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const usage = `services runs a command with real servers for its tests.

Usage:
    services run [--only KIND,KIND...] [-- COMMAND ARGUMENTS...]
        Starts every server that the tests need, or those of --only, such as
        PostgreSQL,NATS. They listen on free ports of 127.0.0.1, and COMMAND
        gets their URLs in its environment. After COMMAND the servers are
        stopped, and its exit status is returned. Without COMMAND it prints the
        URLs and keeps the servers running until Ctrl-C. It also stops when its
        parent process ends. As root on Debian and Ubuntu it first installs the
        servers that are missing; without --only, also the tools of the tests.
    services test [--only KIND,KIND...] PACKAGES FLAGS [--then PACKAGES FLAGS]...
        Like run, with go test as the command; --only none starts no server.
        Only failed tests are shown. The summary says how long tests have held
        a slot, and its last line counts the results.
        A test with a real server that has only missed a time limit runs once
        more, alone, and is named as flaky if it passes. A folder or a part of
        -run that matches no test is a failure. With -v or -json among the
        FLAGS, you get go test's own output and none of this.
    services install [--only KIND,KIND...]
        Installs what is missing, and does nothing else.
    services clean
        Removes the servers' data, also that of killed runs.
    services help
        Prints this text.

Environment:
    YEKBAR_TEST_POSTGRES, YEKBAR_TEST_MARIADB, YEKBAR_TEST_NATS, and so on
        URLs of running servers. These servers are used instead of new ones.
        COMMAND gets the variables of the others.
    YEKBAR_TEST_VERSIONS=newest or oldest
        Use these versions from conda-forge, if micromamba is in PATH. Otherwise
        installed servers come first, and micromamba installs only missing ones.
    YEKBAR_REQUIRE_SERVICES=1
        Fail if a server can't be started. Otherwise its tests are skipped.
    YEKBAR_SERVICES_FSYNC=1
        Make commits survive a power cut, as in production and for benchmarks.
        Otherwise they survive only killed processes, which is faster. Not every
        server has such a setting: name those that have it with --only.
    YEKBAR_SERVICES_DIR
        The folder for the servers' data. Default: .services beside go.work.

If a server is missing and can't be installed, it runs in a container
(compose.yaml), provided that docker works.
`

func main() { os.Exit(realMain(os.Args[1:], os.Stdout, os.Stderr)) }

// exitUsage is the exit status for wrong arguments.
const exitUsage = 2

func realMain(args []string, stdout, stderr io.Writer) int {
	code, err := dispatch(args, stdout, stderr)
	if err != nil {
		say(stderr, "%v", err)
		if code == 0 {
			code = 1
		}
	}
	return code
}

// say prints a message to standard error. A write error is ignored, because it
// can't be reported.
func say(stderr io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintf(stderr, "services: "+format+"\n", args...)
}

func dispatch(args []string, stdout, stderr io.Writer) (int, error) {
	if len(args) == 0 {
		return exitUsage, errors.New("the subcommand is missing: run, test, install, clean or help")
	}
	name, rest := args[0], args[1:]
	if len(rest) == 1 && isHelp(rest[0]) {
		name, rest = "help", nil
	}
	wanted := servers.Kinds()
	if name == "install" {
		var err error
		if wanted, rest, err = chosen(rest); err != nil {
			return exitUsage, fmt.Errorf("install: %w", err)
		}
	}
	if name != "run" && name != "test" && len(rest) > 0 {
		return exitUsage, fmt.Errorf("%s takes no arguments, got %q", name, strings.Join(rest, " "))
	}
	if isHelp(name) {
		_, err := fmt.Fprint(stdout, usage)
		return 0, err
	}
	switch name {
	case "run":
		kinds, rest, err := chosen(rest)
		if err != nil {
			return exitUsage, fmt.Errorf("run: %w", err)
		}
		if len(rest) > 0 && rest[0] != "--" {
			return exitUsage, fmt.Errorf("run: write -- before the command, as in: services run -- %s", strings.Join(rest, " "))
		}
		if len(rest) == 1 {
			return exitUsage, errors.New("run: the command after -- is missing")
		}
		return withServers(kinds, stderr, func(s *session) (int, error) {
			if len(rest) == 0 {
				return s.idle(stdout)
			}
			return s.run(rest[1:], stdout)
		})
	case "test":
		kinds, rest, err := chosen(rest)
		if err != nil {
			return exitUsage, fmt.Errorf("test: %w", err)
		}
		calls, err := parseTests(rest)
		if err != nil {
			return exitUsage, fmt.Errorf("test: %w", err)
		}
		return withServers(kinds, stderr, func(s *session) (int, error) { return s.runTests(calls, stdout) })
	case "install":
		return 0, install(stderr, missing(wanted))
	case "clean":
		return 0, servers.Clean()
	}
	return exitUsage, fmt.Errorf("there is no subcommand %q: use run, test, install, clean or help", name)
}

func isHelp(arg string) bool { return slices.Contains([]string{"help", "-h", "-help", "--help"}, arg) }

// chosen returns the kinds of --only, or all kinds, and the rest of the arguments.
func chosen(args []string) (kinds []servers.Kind, rest []string, err error) {
	if len(args) == 0 || args[0] != "--only" {
		return servers.Kinds(), args, nil
	}
	if len(args) == 1 {
		return nil, nil, fmt.Errorf("--only needs the names of servers: some of %q", servers.Kinds())
	}
	if args[1] == "none" {
		return nil, args[2:], nil
	}
	for name := range strings.SplitSeq(args[1], ",") {
		i := slices.IndexFunc(servers.Kinds(), func(k servers.Kind) bool { return strings.EqualFold(string(k), name) })
		if i < 0 {
			return nil, nil, fmt.Errorf("--only: there is no server %q, but %q", name, servers.Kinds())
		}
		kinds = append(kinds, servers.Kinds()[i])
	}
	return kinds, args[2:], nil
}
