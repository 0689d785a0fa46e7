package servers_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A run is a test run in a process of its own.
type run struct {
	Folder string // the value of servers.FolderVariable
}

// startServers starts servers, pauses one of them, prints the process IDs and
// waits to be killed.
func startServers(ctx context.Context, r run, _ <-chan string) error {
	if err := os.Setenv(servers.FolderVariable, r.Folder); err != nil {
		return err
	}
	var pids []string
	for i, kind := range []servers.Kind{servers.KindPostgreSQL, servers.KindMariaDB, servers.KindNATS, servers.KindPostgreSQL} {
		server, err := servers.Start(ctx, kind, servers.Options{})
		if err != nil {
			return err
		}
		pids = append(pids, strconv.Itoa(server.PID()))
		if kind == servers.KindPostgreSQL && i > 0 {
			if err := server.Pause(); err != nil {
				return err
			}
		}
	}
	subprocess.Say("process IDs: %s", strings.Join(pids, " "))
	<-ctx.Done()
	return nil
}

// cleanUp is the next run after a killed one. It starts a server, which removes
// what the killed run left, and then removes the folder.
func cleanUp(ctx context.Context, r run, _ <-chan string) error {
	if err := os.Setenv(servers.FolderVariable, r.Folder); err != nil {
		return err
	}
	if _, err := servers.Start(ctx, servers.KindNATS, servers.Options{}); err != nil {
		return err
	}
	return errors.Join(servers.Shutdown(), servers.Clean())
}

func TestAKilledRunLeavesNothingForTheNext(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("NOT TESTED: only Linux ends the children of a killed process")
	}
	for _, kind := range []servers.Kind{servers.KindPostgreSQL, servers.KindMariaDB, servers.KindNATS} {
		servers.SkipWithout(t, kind)
	}
	for name, mode := range map[string]os.FileMode{
		"a folder that all may enter":             0o755,
		"a folder that the owner alone may enter": 0o700,
	} {
		t.Run(name, func(t *testing.T) {
			outer := t.TempDir()
			folder := filepath.Join(outer, strings.Repeat("deep/", 25), "services") // too long for a socket
			ok(t, os.MkdirAll(folder, 0o755))
			ok(t, os.Chmod(filepath.Dir(outer), 0o755))
			ok(t, os.Chmod(outer, mode))
			first := subprocess.Start(t, "start servers", run{folder})
			line, err := first.WaitPrefix(2*time.Minute, "process IDs: ")
			ok(t, err)
			var pids []int
			for _, field := range strings.Fields(strings.TrimPrefix(line, "process IDs: ")) {
				pid, err := strconv.Atoi(field)
				ok(t, err)
				if !servers.Running(pid) {
					t.Errorf("server process %d does not run", pid)
				}
				pids = append(pids, pid)
			}
			ok(t, first.Kill())
			// The last server is paused: a signal other than SIGKILL can't reach it.
			servers.UntilGone(t, pids[:len(pids)-1]...)

			if err := subprocess.Start(t, "clean up", run{folder}).Err(); err != nil {
				t.Fatalf("the next run: %v", err)
			}
			servers.UntilGone(t, pids...)
			if _, err := os.Stat(folder); mode == 0o755 && !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the folder is still there after Clean: %v", err)
			}
		})
	}
}
