package service_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/abilities"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/worker"
)

const quiet = 15 * time.Minute

var person = yekbar.Actor{Name: "tester", Reason: "a test"}

// A station is a database and a broker, for processes that close sessions after a quiet time. A
// message is "SESSION beat" or "SESSION stop". It must run in a bubble of synctest.
type station struct {
	t      *testing.T
	store  *memtest.Store
	broker *membroker.Broker

	// A test may change these before it starts a process.
	consumer     string
	worker       worker.Config
	hidesBacklog bool
	standsBy     bool // the broker gives the process no messages
	keyless      bool
	onMessage    func(ctx context.Context, m *yekbar.Message) error
	onFiring     func(ctx context.Context, tx tx, m *yekbar.Message, idle *service.Timer[tx]) error

	mu       sync.Mutex
	sent     int
	broken   map[string]bool // sessions whose messages fail
	problems []string        // warnings and errors of the log
}

func newStation(t *testing.T) *station {
	likeKafka := membroker.Typical()
	likeKafka.KeyAffinity = true
	return &station{
		t:        t,
		store:    memtest.New(),
		broker:   membroker.New(membroker.Config{Capabilities: likeKafka, Topics: []string{"events"}}),
		consumer: "sessions",
		broken:   map[string]bool{},
	}
}

// A process is a running service of a station.
type process struct {
	*service.Service[tx]
	idle *service.Timer[tx]
	stop func()
}

// start starts a process with the timer, and with the consumer unless its name is "".
func (s *station) start() process {
	log := slog.New(slog.NewTextHandler(s, &slog.HandlerOptions{Level: slog.LevelWarn}))
	p := process{Service: service.New(s.store, service.Config{Logger: log})}

	p.idle = p.Timer("idle", func(ctx context.Context, tx tx, m *yekbar.Message) error {
		if s.onFiring != nil {
			if err := s.onFiring(ctx, tx, m, p.idle); err != nil {
				return err
			}
		}
		closed, _ := tx.Get("closed " + m.OrderingKey)
		return tx.Put("closed "+m.OrderingKey, fmt.Appendf(closed, "[%s]", m.Payload))
	})
	if s.consumer != "" {
		p.Consume(s.consumer, s.source(), s.handler(p.idle), s.worker)
	}

	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	p.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Errorf("Run: %v", err)
		}
	})
	s.t.Cleanup(p.stop)

	synctest.Wait()
	return p
}

func (s *station) handler(idle *service.Timer[tx]) yekbar.Handler[tx] {
	return func(ctx context.Context, tx tx, m *yekbar.Message) error {
		session, event, _ := strings.Cut(string(m.Payload), " ")
		if s.onMessage != nil {
			if err := s.onMessage(ctx, m); err != nil {
				return err
			}
		}

		s.mu.Lock()
		broken := s.broken[session]
		s.mu.Unlock()

		switch {
		case broken:
			return yekbar.RetryAfter(errors.New("the tariff is missing"), 10*time.Minute)
		case event == "stop":
			return idle.Cancel(ctx, tx, session)
		default:
			return idle.Set(ctx, tx, session, quiet, []byte(m.ID))
		}
	}
}

func (s *station) source() broker.Source {
	source := s.broker.Source("events")
	if s.hidesBacklog {
		source = withoutBacklog{source.(positioned)}
	}
	if s.standsBy {
		source = standby{source}
	}
	return source
}

type standby struct{ broker.Source }

func (s standby) Unwrap() any { return s.Source }

func (standby) Receive(ctx context.Context, _ int) ([]broker.Delivery, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

type positioned interface {
	broker.Source
	broker.Positioner
	broker.Distinct
	abilities.LossWatcher
}

// withoutBacklog is a source whose broker doesn't say how far the consumer has come, like RabbitMQ.
type withoutBacklog struct{ positioned }

// Write gets the warnings and errors of the log.
func (s *station) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.problems = append(s.problems, string(line))
	return len(line), nil
}

// wantCalmLog fails if the log has a warning or an error without one of the expected texts.
func (s *station) wantCalmLog(expected ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, line := range s.problems {
		if !slices.ContainsFunc(expected, func(text string) bool { return strings.Contains(line, text) }) {
			s.t.Errorf("the log has: %s", line)
		}
	}
}

// send publishes an event of a session. The IDs are m1, m2 and so on.
func (s *station) send(session, event string) {
	s.t.Helper()
	s.mu.Lock()
	s.sent++
	m := &yekbar.Message{Topic: "events", ID: fmt.Sprint("m", s.sent), OrderingKey: session, Payload: []byte(session + " " + event)}
	s.mu.Unlock()

	if s.keyless {
		m.OrderingKey = ""
	}
	s.ok(s.broker.Publisher().Publish(s.t.Context(), []*yekbar.Message{m}))
}

func (s *station) setBroken(session string, broken bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken[session] = broken
}

func (s *station) pause(consumer string, paused bool) {
	s.t.Helper()
	s.ok(s.store.SetPaused(s.t.Context(), consumer, paused, person))
	s.pass(3 * time.Second)
}

// pass lets virtual time pass.
func (s *station) pass(d time.Duration) {
	wait.For(s.t.Context(), d)
	synctest.Wait()
}

// wantClosed compares the payloads of a session's firings, each in brackets.
func (s *station) wantClosed(session, want string) {
	s.t.Helper()
	if got, _ := s.store.Get("closed " + session); string(got) != want {
		s.t.Errorf("the timer of %s has fired with %q, want %q", session, got, want)
	}
}

// timers returns the timers that are parked or dead.
func (s *station) timers() (all []*yekbar.HeldMessage) {
	for h, err := range s.store.Held(s.t.Context(), yekbar.HeldFilter{Consumer: "idle"}) {
		s.ok(err)
		all = append(all, h)
	}
	return all
}

func (s *station) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// withEachBroker runs a test with a broker that shows its backlog, and with one that doesn't.
func withEachBroker(t *testing.T, test func(t *testing.T, s *station)) {
	for name, hides := range map[string]bool{"backlog shown": false, "backlog hidden": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStation(t)
				s.hidesBacklog = hides
				test(t, s)
			})
		})
	}
}
