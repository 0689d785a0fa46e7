package proxy_test

import (
	"context"
	"errors"
	"net"
	"net/url"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

// bound limits waits for something that must happen. short is how long tests wait
// to see that something doesn't happen.
const (
	bound = 20 * time.Second
	short = 200 * time.Millisecond
)

func ok(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// A session is a client's connection that inserts a row in a transaction.
type session interface {
	// insert runs BEGIN, INSERT, COMMIT and returns the error of COMMIT.
	insert(ctx context.Context, id int) error
	close()
}

// A client is a database with a driver in one of its modes.
type client struct {
	url  func(testing.TB) string
	dial func(t *testing.T, url string) session
	rows func(t *testing.T, url string) int
}

// TestFaults runs every action at COMMIT, with every database and driver mode. It
// checks the result through a direct connection to the server.
func TestFaults(t *testing.T) {
	for name, c := range clients {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, test := range []struct {
				name      string
				do        proxy.Action
				silent    bool
				committed int
			}{
				{"cut before", proxy.CutBefore, false, 0},
				{"cut after the reply", proxy.CutAfterReply, false, 1},
				{"silent before", proxy.SilentBefore, true, 0},
				{"silent after the reply", proxy.SilentAfterReply, true, 1},
			} {
				t.Run(test.name, func(t *testing.T) {
					direct := c.url(t)
					p := proxy.Start(t, direct)
					ok(t, prepare(t, c, direct))
					s := c.dial(t, p.URL())
					defer s.close()
					ok(t, s.insert(within(t, bound), 1)) // works, because no fault is armed
					fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: test.do})
					ctx := within(t, bound)
					if test.silent {
						ctx = within(t, short)
					}
					err := s.insert(ctx, 2)
					if err == nil {
						t.Fatal("COMMIT returned no error to the client, want one")
					}
					if timedOut := errors.Is(err, context.DeadlineExceeded) || isTimeout(err); timedOut != test.silent {
						t.Errorf("COMMIT returned error %v to the client; want a timeout: %v", err, test.silent)
					}
					ok(t, fault.Wait(within(t, bound)))
					if got := c.rows(t, direct); got != 1+test.committed {
						t.Errorf("the table has %d rows, want %d", got, 1+test.committed)
					}
				})
			}
			t.Run("delay", func(t *testing.T) {
				direct := c.url(t)
				p := proxy.Start(t, direct)
				ok(t, prepare(t, c, direct))
				s := c.dial(t, p.URL())
				defer s.close()
				fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.Delay, Delay: short})
				begin := time.Now()
				ok(t, s.insert(within(t, bound), 1))
				if took := time.Since(begin); took < short {
					t.Errorf("COMMIT took %v, want at least the delay of %v", took, short)
				}
				ok(t, fault.Wait(within(t, bound)))
			})
			t.Run("a failed COMMIT", func(t *testing.T) {
				direct := c.url(t)
				p := proxy.Start(t, direct)
				ok(t, prepare(t, c, direct))
				s := c.dial(t, p.URL())
				defer s.close()
				fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.Fail})
				if err := s.insert(within(t, bound), 1); err == nil || !contains(err.Error(), "40001") {
					t.Errorf("COMMIT returned %v, want an error with the state 40001", err)
				}
				ok(t, fault.Wait(within(t, bound)))

				// The connection still works, and the row was rolled back.
				ok(t, s.insert(within(t, bound), 1))
				if got := c.rows(t, direct); got != 1 {
					t.Errorf("the table has %d rows, want 1", got)
				}
			})
			t.Run("the second match", func(t *testing.T) {
				direct := c.url(t)
				p := proxy.Start(t, direct)
				ok(t, prepare(t, c, direct))
				s := c.dial(t, p.URL())
				defer s.close()
				fault := p.Arm(proxy.Fault{On: proxy.Contains("insert into item"), Pass: 1, Do: proxy.CutBefore})
				ok(t, s.insert(within(t, bound), 1))
				if err := s.insert(within(t, bound), 2); err == nil {
					t.Error("the second INSERT succeeded, want the fault there")
				}
				ok(t, fault.Wait(within(t, bound)))
				if got := c.rows(t, direct); got != 1 {
					t.Errorf("the table has %d rows, want 1", got)
				}
			})
		})
	}
}

// prepare creates the table.
func prepare(t *testing.T, c client, direct string) error {
	return tables[mustParse(t, direct).Scheme](t, direct)
}

func mustParse(t *testing.T, s string) *url.URL {
	t.Helper()
	u, err := url.Parse(s)
	ok(t, err)
	return u
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.As(err, &timeout) && timeout.Timeout()
}

func TestRefuseAndAccept(t *testing.T) {
	t.Parallel()
	p := proxy.Start(t, echo(t))
	address := p.Address()
	ok(t, p.Refuse())
	if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("after Refuse, a connection failed with %v, want connection refused", err)
	}
	ok(t, p.Accept())
	ok(t, p.Accept())
	conn, err := net.Dial("tcp", address)
	ok(t, err)
	defer conn.Close()
	if got := ask(t, conn); got != "PONG\r\n" {
		t.Errorf("the connection answered %q", got)
	}
}

func TestSilenceCutAllAndSpeak(t *testing.T) {
	t.Parallel()
	p := proxy.Start(t, echo(t))
	address := p.Address()
	before, err := net.Dial("tcp", address)
	ok(t, err)
	defer before.Close()
	if got := ask(t, before); got != "PONG\r\n" {
		t.Errorf("the connection answered %q", got)
	}
	p.Silence()
	after, err := net.Dial("tcp", address)
	ok(t, err)
	defer after.Close()
	for _, conn := range []net.Conn{before, after} {
		ok(t, conn.SetDeadline(time.Now().Add(short)))
		if got := ask(t, conn); got != "timeout" {
			t.Errorf("a silent connection answered %q", got)
		}
		ok(t, conn.SetDeadline(time.Now().Add(bound)))
	}
	p.CutAll()
	if got := ask(t, before); got != "ended" {
		t.Errorf("a cut connection answered %q, want its end", got)
	}
	p.Speak()
	again, err := net.Dial("tcp", address)
	ok(t, err)
	defer again.Close()
	if got := ask(t, again); got != "PONG\r\n" {
		t.Errorf("the connection answered %q", got)
	}
}

func dial(t *testing.T, p *proxy.Proxy) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", p.Address())
	ok(t, err)
	t.Cleanup(func() { conn.Close() })
	ok(t, conn.SetDeadline(time.Now().Add(bound)))
	return conn
}

func TestMuteDropsOnlyTheAnswers(t *testing.T) {
	t.Parallel()
	p := proxy.StartTCP(t, proxy.TCP{Servers: []string{mustParse(t, echo(t)).Host}})
	conn := dial(t, p)
	if got := ask(t, conn); got != "PONG\r\n" {
		t.Errorf("before Mute, the connection answered %q", got)
	}
	dropped := p.Mute()
	_, err := conn.Write([]byte("PING\r\n"))
	ok(t, err)
	ok(t, dropped.Wait(within(t, bound))) // so the server has got the PING
	ok(t, conn.SetDeadline(time.Now().Add(short)))
	if got := ask(t, conn); got != "timeout" {
		t.Errorf("a muted connection answered %q", got)
	}
	p.CutAll()
	if got := ask(t, dial(t, p)); got != "PONG\r\n" {
		t.Errorf("after CutAll, a new connection answered %q", got)
	}
}

func TestServersTakeTurns(t *testing.T) {
	t.Parallel()
	a, b := proxy.Start(t, echo(t)), proxy.Start(t, echo(t))
	reachedA, reachedB := a.Arm(proxy.Fault{Do: proxy.Delay}), b.Arm(proxy.Fault{Do: proxy.Delay})
	p := proxy.StartTCP(t, proxy.TCP{Servers: []string{a.Address(), b.Address()}})
	askTwice := func(when, want string) {
		t.Helper()
		for range 2 {
			if got := ask(t, dial(t, p)); got != want {
				t.Errorf("with %s, a connection answered %q, want %q", when, got, want)
			}
		}
	}
	askTwice("two servers", "PONG\r\n")
	ok(t, reachedA.Wait(within(t, bound)))
	ok(t, reachedB.Wait(within(t, bound)))
	ok(t, a.Refuse())
	askTwice("one server", "PONG\r\n")
	ok(t, b.Refuse())
	askTwice("no server", "ended")
}

func TestNewRefusesWhatItCannotRead(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{"", "http://127.0.0.1:1", "postgres://user:secret@127.0.0.1", "postgres://user:secret@127.0.0.1:x"} {
		p, err := proxy.New(bad)
		if err == nil {
			t.Errorf("New accepted the URL %q, want an error", bad)
			ok(t, p.Close())
			continue
		}
		if text := err.Error(); len(text) == 0 || contains(text, "secret") {
			t.Errorf("the error for the URL %q contains the password: %v", bad, err)
		}
	}
}

func TestAWaitThatNeverFiresEnds(t *testing.T) {
	t.Parallel()
	p := proxy.Start(t, echo(t))
	fault := p.Arm(proxy.Fault{Do: proxy.CutBefore})
	if err := fault.Wait(within(t, short)); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Close returned error %v", err)
	}
}

func TestAReplyThatNeverComesIsSaid(t *testing.T) {
	t.Parallel()
	p := proxy.Start(t, echo(t))
	fault := p.Arm(proxy.Fault{On: proxy.Contains("quit"), Do: proxy.CutAfterReply})
	conn, err := net.Dial("tcp", p.Address())
	ok(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("QUIT\r\n"))
	ok(t, err)
	if err := fault.Wait(within(t, bound)); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the server closed the connection without a reply, and Err returned %v, want an error", err)
	}
}

func TestASilentClientsTransactionStaysOpenAtTheServer(t *testing.T) {
	t.Parallel()
	c := clients["PostgreSQL simple protocol"]
	direct := c.url(t)
	p := proxy.Start(t, direct)
	ok(t, prepare(t, c, direct))
	s := c.dial(t, p.URL())
	fault := p.Arm(proxy.Fault{On: proxy.Commit, Do: proxy.SilentBefore})
	if err := s.insert(within(t, short), 1); err == nil {
		t.Fatal("COMMIT returned no error to the client, want one")
	}
	ok(t, fault.Wait(within(t, bound)))
	s.close()
	if n := backends(t, direct, "idle in transaction"); n != 1 {
		t.Errorf("the server has %d open transactions, want that of the dead client", n)
	}
	p.CutAll()
	untilNoBackend(t, direct, "idle in transaction")
}
