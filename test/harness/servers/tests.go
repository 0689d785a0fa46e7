package servers

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/testrun"
)

// databaseBound is how long it may take to create or drop a database.
const databaseBound = 30 * time.Second

// inMain is set by Main. Without Main, nothing would stop the shared servers.
var inMain atomic.Bool

// Main runs a package's tests and then stops the servers that they have started,
// also on SIGINT and SIGTERM. Call it in TestMain and exit with its result.
func Main(m *testing.M) int {
	inMain.Store(true)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	go func() {
		s := <-signals
		if err := Shutdown(); err != nil {
			fmt.Fprintln(os.Stderr, "stop the test servers:", err)
		}
		os.Exit(128 + int(s.(syscall.Signal))) //nolint:forbidigo // the tests' goroutines can't be told to end
	}()
	code := m.Run()
	if err := Shutdown(); err != nil {
		fmt.Fprintln(os.Stderr, "stop the test servers:", err)
		return max(code, 1)
	}
	return code
}

// shared is a server that all tests of this process use.
type shared struct {
	once sync.Once
	url  string
	err  error
}

var sharedServers = func() map[Kind]*shared {
	all := map[Kind]*shared{}
	for _, kind := range Kinds() {
		all[kind] = &shared{}
	}
	return all
}()

// sharedURL returns the URL in the kind's environment variable, or starts a server.
func sharedURL(kind Kind) (string, error) {
	s := sharedServers[kind]
	s.once.Do(func() {
		if s.url = os.Getenv(kind.Variable()); s.url != "" {
			return
		}
		if !inMain.Load() {
			s.err = errors.New("this test package starts servers, but nothing stops them; add: func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }")
			return
		}
		o := Options{Steady: true}
		if kind == KindPgBouncer {
			if o.Upstream, s.err = sharedURL(KindPostgreSQL); s.err != nil {
				return
			}
		}
		var server *Server
		if server, s.err = Start(context.Background(), kind, o); s.err == nil {
			s.url = server.URL()
		}
	})
	return s.url, s.err
}

// sharedFor returns the URL of the shared server, or ends the test.
func sharedFor(t testing.TB, kind Kind) string {
	t.Helper()
	t.Attr(testrun.Server, string(kind))
	url, err := sharedURL(kind)
	need(t, err)
	return url
}

// need ends the test if there is no server. If the server isn't installed, the test
// is skipped, or fails if Required.
func need(t testing.TB, err error) {
	t.Helper()
	switch {
	case err == nil:
	case Skippable(err):
		t.Skip("NOT TESTED: " + err.Error())
	case errors.Is(err, errEnded):
		t.Fatal(err)
	default:
		t.Fatal(testrun.Late(err))
	}
}

// UniqueName returns a name that no other test has. It has the prefix, lower-case
// letters and digits, so it can name databases, streams, subjects and users.
func UniqueName(prefix string) string {
	return prefix + strings.ToLower(rand.Text()[:12])
}

// A create function creates a database with a given name.
type create func(ctx context.Context, admin, name string) (url string, drop func(context.Context) error, err error)

// A lend function returns an empty database, and a function that returns it after the test.
type lend func(ctx context.Context, admin string) (url string, giveBack func(context.Context) error, err error)

// fresh returns a lend function that creates a database and drops it after the test.
func fresh(c create) lend {
	return func(ctx context.Context, admin string) (string, func(context.Context) error, error) {
		return c(ctx, admin, UniqueName("yekbar_"))
	}
}

// borrow returns the URL of an empty database in the shared server, which the test
// has until it ends.
func borrow(t testing.TB, kind Kind, l lend) string {
	t.Helper()
	return borrowFrom(t, sharedFor(t, kind), kind, l)
}

// borrowFrom is like borrow, for the server with the URL admin.
func borrowFrom(t testing.TB, admin string, kind Kind, l lend) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), databaseBound)
	defer cancel()
	url, giveBack, err := l(ctx, admin)
	if err != nil {
		t.Fatal(testrun.Late(fmt.Errorf("get an empty database in %s: %w", kind, err)))
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), databaseBound)
		defer cancel()
		if err := giveBack(ctx); err != nil {
			t.Error(testrun.Late(fmt.Errorf("empty or drop the test's database in %s: %w", kind, err)))
		}
	})
	return url
}

// beforeStart waits until the test may start a server.
func beforeStart(t testing.TB, kind Kind) {
	t.Helper()
	t.Attr(testrun.Server, string(kind))
	Slot(t)
}

// startFor starts a server and stops it at the end of the test. If the test has
// failed, it logs the end of the server's log.
func startFor(t testing.TB, kind Kind, o Options) *Server {
	t.Helper()
	beforeStart(t, kind)
	s, err := Start(t.Context(), kind, o)
	need(t, err)
	endWith(t, s)
	return s
}

// startPlannedFor is startFor for a server with its own plan.
func startPlannedFor(t testing.TB, kind Kind, by func(ctx context.Context, f *folder, dir string) (plan, error)) *Server {
	t.Helper()
	beforeStart(t, kind)
	s, err := startPlanned(t.Context(), kind, by)
	need(t, err)
	endWith(t, s)
	return s
}

// startTogether starts the n nodes of a cluster at the same time.
func startTogether(t testing.TB, kind Kind, n int, by func(ctx context.Context, f *folder, dir string, node int) (plan, error)) []*Server {
	t.Helper()
	beforeStart(t, kind)
	all, errs := make([]*Server, n), make([]error, n)
	var wait sync.WaitGroup
	for i := range n {
		wait.Go(func() {
			all[i], errs[i] = startPlanned(t.Context(), kind, func(ctx context.Context, f *folder, dir string) (plan, error) {
				return by(ctx, f, dir, i)
			})
		})
	}
	wait.Wait()
	for _, s := range all {
		if s != nil {
			endWith(t, s)
		}
	}
	need(t, errors.Join(errs...))
	return all
}

// killWith kills a cluster's node at the end of the test, because an orderly end takes
// seconds. Call it after endWith.
func killWith(t testing.TB, s *Server) {
	t.Cleanup(func() {
		if err := s.Kill(); err != nil {
			t.Error(err)
		}
	})
}

// endWith stops a server at the end of the test.
func endWith(t testing.TB, s *Server) {
	t.Helper()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf(testrun.Note+"the end of %s's log:\n%s", s.kind, s.Log())
		}
		if err := s.Close(); err != nil {
			t.Errorf("stop %s: %v", s.kind, err)
		}
	})
}

// NewDatabase creates a database in this server and returns its URL. It is removed with the
// server.
func (s *Server) NewDatabase(t testing.TB) string {
	t.Helper()
	create := createPostgreSQL
	switch s.kind {
	case KindMariaDB, KindMySQL:
		create = createMariaDB
	case KindNATS, KindKafka, KindRabbitMQ, KindRedis, KindValkey, KindElasticMQ:
		t.Fatalf("%s has no databases", s.kind)
	}
	ctx, cancel := context.WithTimeout(context.Background(), databaseBound)
	defer cancel()
	url, _, err := create(ctx, s.URL(), UniqueName("yekbar_"))
	if err != nil {
		t.Fatal(testrun.Late(fmt.Errorf("create a database in %s: %w", s.kind, err)))
	}
	return url
}

// SkipWithout ends the test if a server of this kind can't be started on this
// machine. The test is skipped, or fails if Required.
func SkipWithout(t testing.TB, kind Kind) {
	t.Helper()
	need(t, Installed(kind))
}

// Long skips a test in the stages of CI. make test-long runs it. Use
// it for a test that is slow, or that repeats or varies what a short test proves.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test; make test-long runs it")
	}
}

// UntilGone waits until none of the processes runs. If one still runs after half a
// minute, the test fails. A killed child counts as ended even before its parent has
// waited for it.
func UntilGone(t testing.TB, pids ...int) {
	t.Helper()
	if err := waitGone(pids, 30*time.Second); err != nil {
		t.Fatal(err)
	}
}
