package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// stopGrace is how long the command may take to end after a signal.
const stopGrace = 15 * time.Second

// A session runs commands while its servers are up.
type session struct {
	urls     map[servers.Kind]string
	signals  <-chan os.Signal
	orphaned <-chan struct{}
	stderr   io.Writer
	stopped  bool // a command was told to end, so no other may start
}

// withServers starts the servers, calls work, and stops the servers.
func withServers(kinds []servers.Kind, stderr io.Writer, work func(*session) (int, error)) (code int, err error) {
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer signal.Stop(signals)
	orphaned, stopWatch := watchParent()
	defer stopWatch()

	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	type outcome struct {
		running
		err error
	}
	up := make(chan outcome, 1)
	go func() {
		r, err := start(ctx, kinds, stderr)
		up <- outcome{r, err}
	}()
	var o outcome
	select {
	case o = <-up:
	case s := <-signals:
		// The deferred function stops the servers that have started.
		cancel()
		o = <-up
		o.err = fmt.Errorf("interrupted by %v while starting", s)
		code = 128 + int(s.(syscall.Signal))
	case <-orphaned:
		cancel()
		o = <-up
		o.err = errOrphaned
	}
	defer func() { err = errors.Join(err, o.stop(), servers.Shutdown()) }()
	if o.err != nil {
		return max(code, 1), o.err
	}
	return work(&session{urls: o.urls, signals: signals, orphaned: orphaned, stderr: stderr})
}

// idle prints the servers' URLs, and waits for Ctrl-C.
func (s *session) idle(stdout io.Writer) (int, error) {
	for _, kind := range servers.Kinds() {
		if url := s.urls[kind]; url != "" {
			if _, err := fmt.Fprintf(stdout, "export %s='%s'\n", kind.Variable(), url); err != nil {
				return 1, err
			}
		}
	}
	say(s.stderr, "running; Ctrl-C stops them")
	select {
	case <-s.signals:
		return 0, nil
	case <-s.orphaned:
		return 1, errOrphaned
	}
}

var errOrphaned = errors.New("the parent process has ended")

// watchParent returns a channel that is closed when the parent process ends. If
// make is killed, its children continue to run; the servers would run until the
// tests have ended.
func watchParent() (orphaned <-chan struct{}, stop func()) {
	parent, gone, done := os.Getppid(), make(chan struct{}), make(chan struct{})
	var wait sync.WaitGroup
	wait.Go(func() {
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-done:
				return
			case <-tick.C:
				if os.Getppid() != parent {
					close(gone)
					return
				}
			}
		}
	})
	return gone, func() { close(done); wait.Wait() }
}

// running has the servers that start has found or started.
type running struct {
	urls       map[servers.Kind]string
	containers *containers // nil if there are none
}

func (r *running) stop() error {
	if r.containers == nil {
		return nil
	}
	return r.containers.down()
}

// start gets a URL for each kind of server: from the environment, from a server
// that it starts, or from a container.
func start(ctx context.Context, kinds []servers.Kind, stderr io.Writer) (running, error) {
	r := running{urls: map[servers.Kind]string{}}
	for _, kind := range kinds {
		if url := os.Getenv(kind.Variable()); url != "" {
			r.urls[kind] = url
		}
	}
	lacking := missing(kinds)
	if len(lacking.packages) > 0 {
		if err := install(stderr, lacking); err != nil {
			say(stderr, "%v", err)
		}
		lacking = missing(kinds)
	}
	if len(lacking.kinds) > 0 {
		c, err := startContainers(ctx, lacking.kinds)
		if err != nil {
			say(stderr, "the missing servers can't run in containers: %v", err)
		} else {
			r.containers = c
			for kind, url := range c.urls {
				r.urls[kind] = url
			}
		}
	}
	if err := startHere(ctx, kinds, r.urls); err != nil {
		return r, err
	}
	var lost []error
	for _, kind := range kinds {
		if r.urls[kind] != "" {
			continue
		}
		err := servers.Installed(kind)
		if err == nil {
			err = fmt.Errorf("%s needs PostgreSQL, which is missing", kind)
		}
		if servers.Required() && !servers.Skippable(err) {
			lost = append(lost, err)
		} else {
			say(stderr, "NOT TESTED: %v", err)
		}
	}
	return r, errors.Join(lost...)
}

// startHere starts the installed servers that urls doesn't have yet, all at the same time.
func startHere(ctx context.Context, kinds []servers.Kind, urls map[servers.Kind]string) error {
	var (
		mu       sync.Mutex
		wait     sync.WaitGroup
		problems []error
	)
	fsync := os.Getenv("YEKBAR_SERVICES_FSYNC") == "1"
	one := func(kind servers.Kind, o servers.Options) {
		s, err := servers.Start(ctx, kind, o)
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			problems = append(problems, err)
			return
		}
		urls[kind] = s.URL()
	}
	wanted := func(kind servers.Kind) bool { return urls[kind] == "" && servers.Installed(kind) == nil }
	for _, kind := range kinds {
		if kind != servers.KindPgBouncer && wanted(kind) {
			wait.Go(func() { one(kind, servers.Options{Fsync: fsync, Steady: true}) })
		}
	}
	wait.Wait()
	if upstream := urls[servers.KindPostgreSQL]; upstream != "" && slices.Contains(kinds, servers.KindPgBouncer) && wanted(servers.KindPgBouncer) {
		one(servers.KindPgBouncer, servers.Options{Upstream: upstream})
	}
	return errors.Join(problems...)
}

// run runs the command in its own process group, so that a signal reaches
// the command and all that it has started.
func (s *session) run(command []string, stdout io.Writer) (int, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = stdout, s.stderr
	// The command can't read from a terminal, which belongs to this program's
	// process group.
	if info, err := os.Stdin.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
		cmd.Stdin = os.Stdin
	}
	cmd.Env = os.Environ()
	for kind, url := range s.urls {
		cmd.Env = append(cmd.Env, kind.Variable()+"="+url)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		return 127, fmt.Errorf("start %s: %w", command[0], err)
	}
	group := -cmd.Process.Pid
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()

	var kill <-chan time.Time
	for {
		select {
		case err := <-ended:
			if kill != nil {
				// The command was told to end, so end the processes that it has left too.
				if err := signalGroup(group, syscall.SIGKILL); err != nil {
					return exitCode(cmd), err
				}
			}
			var exit *exec.ExitError
			if err != nil && !errors.As(err, &exit) {
				return 1, fmt.Errorf("%s: %w", strings.Join(command, " "), err)
			}
			return exitCode(cmd), nil
		case sig := <-s.signals:
			s.stopped = true
			if err := signalGroup(group, sig.(syscall.Signal)); err != nil {
				return 1, err
			}
			kill = time.After(stopGrace)
		case <-s.orphaned:
			s.orphaned, s.stopped = nil, true
			if err := signalGroup(group, syscall.SIGTERM); err != nil {
				return 1, err
			}
			kill = time.After(stopGrace)
		case <-kill:
			say(s.stderr, "%s did not end within %v of the signal; killing it", command[0], stopGrace)
			if err := signalGroup(group, syscall.SIGKILL); err != nil {
				return 1, err
			}
		}
	}
}

func signalGroup(group int, s syscall.Signal) error {
	if err := syscall.Kill(group, s); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("send %v to the command: %w", s, err)
	}
	return nil
}

// exitCode returns the command's status as a shell does.
func exitCode(cmd *exec.Cmd) int {
	if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 128 + int(status.Signal())
	}
	return cmd.ProcessState.ExitCode()
}
