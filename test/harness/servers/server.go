package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

const killSignal = syscall.SIGKILL

// readyBound is how long a server may take until it answers. If it ends earlier,
// start returns at once.
const readyBound = 3 * time.Minute

// Options are for a server that a test starts for itself. The zero value is a fast
// server with default settings.
type Options struct {
	// Fsync makes commits survive a power cut, as in production. Without it they
	// survive a killed server only, and are several times faster.
	Fsync bool
	// Steady says that nobody restarts the server. Kafka then waits a minute for a
	// heartbeat of its own broker, so that a busy machine causes no outage. Without
	// it Kafka waits 3 s, because a restart takes that long.
	Steady bool
	// Language is that of the server's messages: "" for English, "de" for German. Only
	// PostgreSQL and MariaDB have it.
	Language string
	// Settings are the server's settings: parameters of PostgreSQL, options of
	// MariaDB (without the leading --), or lines of PgBouncer's section
	// [pgbouncer], of the top level of NATS's configuration, of Kafka's
	// server.properties or of rabbitmq.conf.
	Settings map[string]string
	// Upstream is the URL of the PostgreSQL server behind a PgBouncer. The database
	// in the URL does not matter.
	Upstream string
	// Version is Newest, Oldest or a series such as "8.4", for a test that needs this
	// version from conda-forge. By default VersionsVariable decides. Only PostgreSQL,
	// MySQL, RabbitMQ, Redis and Valkey have it. NATS has Oldest or a release such as
	// "2.14.10", from its Go module.
	Version string
}

// A plan says how to run a server. It is made once and used at each start.
type plan struct {
	account     account
	program     string
	args        []string
	env         []string
	files       []*os.File // open in the program, as descriptors from 3
	url         string
	stop        []stopStep
	parentDeath syscall.Signal
	ready       func(context.Context) error
	readyBound  time.Duration // default readyBound
	removed     func() error  // called when the server is closed, while its data is still there; may be nil
}

// A Server is a server that this package has started. Call its methods from one
// goroutine at a time.
type Server struct {
	kind Kind
	dir  string
	log  string
	plan plan

	mu     sync.Mutex
	proc   *process
	family []int // the descendants of proc that Pause has stopped
	killed bool
	closed bool
}

// URL returns the server's URL, with a user that has all rights. Restart doesn't
// change it. For PostgreSQL and PgBouncer it names the database postgres, for
// MariaDB the database yekbar.
func (s *Server) URL() string { return s.plan.url }

// Kind returns the server's kind.
func (s *Server) Kind() Kind { return s.kind }

// PID returns the process ID of the server's first process, or 0 while it is down.
func (s *Server) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil || !s.proc.alive() {
		return 0
	}
	return s.proc.pid()
}

// Log returns the end of the server's log.
func (s *Server) Log() string { return tail(s.log) }

// Start starts a server. Stop it with Stop, or stop all servers with Shutdown. Tests use
// StartPostgreSQL and the like instead.
func Start(ctx context.Context, kind Kind, o Options) (*Server, error) {
	// Another process may take the port before the server does, which may need
	// seconds for that. Then the server ends, and gets another port.
	for left := portTries; ; left-- {
		s, err := startPlanned(ctx, kind, func(ctx context.Context, f *folder, dir string) (plan, error) {
			return kind.spec().plan(ctx, f, dir, o)
		})
		if left == 1 || !errors.Is(err, errEnded) {
			return s, err
		}
	}
}

const portTries = 3

var errEnded = errors.New("the server ended")

// startPlanned starts a server with its own plan, such as a node of a cluster.
func startPlanned(ctx context.Context, kind Kind, by func(ctx context.Context, f *folder, dir string) (plan, error)) (*Server, error) {
	f, err := openFolder()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(f.run, strings.ToLower(string(kind))+"-")
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o711); err != nil {
		return nil, err
	}
	s := &Server{kind: kind, dir: dir, log: filepath.Join(dir, "server.log")}
	if s.plan, err = by(ctx, f, dir); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := register(s); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.start(ctx); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// start runs the program and waits until it answers.
func (s *Server) start(ctx context.Context) error {
	if s.closed {
		return fmt.Errorf("%s was closed and can't be started again", s.kind)
	}
	log, err := os.OpenFile(s.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := s.plan.account.command(s.dir, s.plan.program, s.plan.args...)
	cmd.Env = append(cmd.Env, s.plan.env...)
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = log, log, s.plan.files
	p, err := spawn(cmd, s.plan.parentDeath)
	if err != nil {
		return err
	}
	s.proc, s.killed = p, false
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-p.done:
			cancel(errEnded)
		case <-ctx.Done():
		}
	}()
	bound := s.plan.readyBound
	if bound == 0 {
		bound = readyBound
	}
	if err := await.Poll(ctx, bound, s.plan.ready); err != nil {
		return errors.Join(fmt.Errorf("%s does not answer: %w; the end of its log:\n%s", s.kind, err, tail(s.log)), p.kill())
	}
	family, err := Descendants(p.pid())
	if err == nil {
		err = loopbackOnly(listening(append(family, p.pid())))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", s.kind, err), p.kill())
	}
	return nil
}

// Kill ends all processes of the server with SIGKILL and waits until they have
// ended. The data stays for Restart.
func (s *Server) Kill() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.diedAlone(); err != nil || s.proc == nil {
		return err
	}
	s.killed = true
	s.family = nil
	return s.proc.kill()
}

// Stop shuts the server down. If that takes too long, it kills it. The data stays
// for Restart. It returns an error if the server had ended by itself.
func (s *Server) Stop() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.halt()
}

func (s *Server) halt() error {
	if err := s.diedAlone(); err != nil || s.proc == nil || s.killed {
		return err
	}
	if err := s.resume(); err != nil {
		return err
	}
	s.killed = true
	return s.proc.stop(s.plan.stop)
}

// diedAlone returns an error if the server has ended although nothing here has ended it.
func (s *Server) diedAlone() error {
	if s.proc == nil || s.killed || s.proc.alive() {
		return nil
	}
	s.killed = true
	how := "without an error"
	if s.proc.err != nil {
		how = s.proc.err.Error()
	}
	return fmt.Errorf("%s ended by itself (%s); the end of its log:\n%s", s.kind, how, tail(s.log))
}

// Restart starts the server again with the same port and data. It first stops a
// server that runs, and returns when the new one answers.
func (s *Server) Restart() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.halt(); err != nil {
		return err
	}
	return s.start(context.Background())
}

// Pause stops all processes of the server with SIGSTOP. Its connections stay open,
// and it answers nothing.
func (s *Server) Pause() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.diedAlone(); err != nil {
		return err
	}
	if s.proc == nil || s.killed {
		return fmt.Errorf("%s is not running, so it can't be paused", s.kind)
	}
	family, err := s.proc.family()
	if err != nil {
		return err
	}
	for _, pid := range family {
		if err := killPID(pid, syscall.SIGSTOP); err != nil {
			return err
		}
	}
	s.family = append(family, s.proc.pid())
	return nil
}

// Resume continues a paused server.
func (s *Server) Resume() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.resume()
}

func (s *Server) resume() error {
	for _, pid := range s.family {
		if err := killPID(pid, syscall.SIGCONT); err != nil {
			return err
		}
	}
	s.family = nil
	return nil
}

// Close stops the server for good and removes its data.
func (s *Server) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.close()
}

func (s *Server) close() error {
	if s.closed {
		return nil
	}
	err := s.halt()
	if s.plan.removed != nil {
		err = errors.Join(err, s.plan.removed())
	}
	s.closed = true
	unregister(s)
	return errors.Join(err, os.RemoveAll(s.dir))
}

// registry has all servers of this process, for Shutdown.
var registry struct {
	sync.Mutex
	over    bool
	servers []*Server
}

func register(s *Server) error {
	registry.Lock()
	defer registry.Unlock()
	if registry.over {
		return errors.New("servers: Shutdown was called, so no server can be started")
	}
	registry.servers = append(registry.servers, s)
	return nil
}

func unregister(s *Server) {
	registry.Lock()
	defer registry.Unlock()
	for i, other := range registry.servers {
		if other == s {
			registry.servers = append(registry.servers[:i], registry.servers[i+1:]...)
			return
		}
	}
}

// Shutdown stops all servers that this process has started and removes their data.
// After it, no server can be started.
func Shutdown() error {
	ctx, cancel := context.WithTimeout(context.Background(), databaseBound)
	defer cancel()
	idleErr := dropIdle(ctx)
	registry.Lock()
	registry.over = true
	all := append([]*Server(nil), registry.servers...)
	registry.Unlock()
	problems := make([]error, len(all))
	var wait sync.WaitGroup
	for i, s := range all {
		wait.Go(func() { problems[i] = s.Close() })
	}
	wait.Wait()
	err := errors.Join(errors.Join(problems...), idleErr)
	if opened.Load() {
		f, openErr := openFolder()
		err = errors.Join(err, openErr, f.remove())
	}
	return err
}
