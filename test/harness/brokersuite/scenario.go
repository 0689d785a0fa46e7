package brokersuite

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A scenario has a database and a subscription, which its worker processes share.
//
// Two kinds of failures are kept apart. must fails the test: the test's own
// surroundings don't work. check and fail end the scenario with an error: a
// guarantee is broken. RunTwins expects such an error.
type scenario struct {
	t        *testing.T
	f        Fixture
	store    Store
	twin     mode // the default mode of worker processes; normal, except in RunTwins
	server   *servers.Server
	sub      Subscription
	caps     broker.Capabilities
	database string // its URL
	db       *Database
}

// brokenGuarantee is the panic with which fail ends a scenario.
type brokenGuarantee struct{ err error }

// run runs the steps of a scenario. It returns why a guarantee is broken, or nil.
func (s *scenario) run(steps func(s *scenario)) (err error) {
	defer func() {
		switch v := recover().(type) {
		case nil:
		case brokenGuarantee:
			err = v.err
		default:
			panic(v)
		}
	}()
	steps(s)
	return nil
}

func (s *scenario) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(testrun.Late(err))
	}
}

// check ends the scenario if err is not nil.
func (s *scenario) check(err error) {
	if err != nil {
		panic(brokenGuarantee{err})
	}
}

func (s *scenario) fail(format string, args ...any) { s.check(fmt.Errorf(format, args...)) }

// prepare makes the subscription and the database. The subscription is on the
// shared server, or on one that the scenario may kill.
func (s *scenario) prepare(ownServer bool) {
	s.t.Helper()
	servers.Lease(s.t, s.f.Lease)
	if ownServer {
		s.server = s.f.Start(s.t)
		s.sub = s.f.Prepare(s.t, s.server.URL())
	} else {
		s.sub = s.f.Prepare(s.t, s.f.Shared(s.t))
	}
	s.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(s.t.Context()), waitLimit)
		defer cancel()
		if err := s.sub.Publisher.Close(ctx); err != nil {
			s.t.Errorf("Publisher.Close returned error %v, want none", err)
		}
	})
	source, err := openSource(s.t.Context(), s.sub.SourceURL)
	s.must(err)
	s.caps = source.Capabilities()
	s.must(source.Close(s.t.Context()))
	if s.database == "" {
		s.database = s.store.New(s.t)
	}
	s.db, err = s.store.Open(s.t.Context(), s.database, nil)
	s.must(err)
	s.t.Cleanup(func() {
		if err := s.db.Close(); err != nil {
			s.t.Errorf("close the test's database: %v", err)
		}
	})
	s.must(s.db.Store.Migrate(s.t.Context()))
	_, err = s.db.DB.ExecContext(s.t.Context(), "CREATE TABLE effects (id VARCHAR(40) NOT NULL)")
	s.must(err)
}

// patience is how long something that must happen may take. It is shorter for twins, which
// fail because something never happens.
func (s *scenario) patience() time.Duration {
	if s.twin != normal {
		return s.f.Lease + 5*time.Second
	}
	return s.f.Lease + waitLimit
}

// publish publishes messages, and tries again during outages of the broker.
func (s *scenario) publish(ms ...*yekbar.Message) {
	s.t.Helper()
	for _, m := range ms {
		m.Topic = s.sub.Topic
		if m.Payload == nil {
			m.Payload = []byte("x")
		}
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(waitLimit); ; <-tick.C {
		err := s.tryPublish(ms)
		if err == nil {
			return
		}
		if part := (*broker.PublishError)(nil); errors.As(err, &part) {
			var rest []*yekbar.Message
			for i, m := range ms {
				if !slices.Contains(part.Confirmed, i) {
					rest = append(rest, m)
				}
			}
			ms = rest
		}
		if !errors.Is(err, broker.ErrOutage) && s.server == nil || time.Now().After(end) {
			s.must(fmt.Errorf("publish the messages: %w", err))
		}
	}
}

// tryPublish calls Publish with a time limit, because the server may be down.
func (s *scenario) tryPublish(ms []*yekbar.Message) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit/2)
	defer cancel()
	return s.sub.Publisher.Publish(ctx, ms)
}

// publishNumbered publishes n messages and returns their IDs. Each has its own
// ordering key, so that none waits for another.
func (s *scenario) publishNumbered(prefix string, n int) (ids []string) {
	s.t.Helper()
	ms := make([]*yekbar.Message, n)
	for i := range ms {
		id := fmt.Sprintf("%s-%d", prefix, i+1)
		ids = append(ids, id)
		ms[i] = &yekbar.Message{ID: id, OrderingKey: "key of " + id}
	}
	s.publish(ms...)
	return ids
}

// effects returns how often each message took effect.
func (s *scenario) effects() (map[string]int, error) {
	rows, err := s.db.DB.QueryContext(s.t.Context(), "SELECT id, count(*) FROM effects GROUP BY id")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	all := map[string]int{}
	for rows.Next() {
		var id string
		var n int
		if err := rows.Scan(&id, &n); err != nil {
			return nil, err
		}
		all[id] = n
	}
	return all, rows.Err()
}

// appliedOnce returns an error unless exactly these messages took effect, each once.
func (s *scenario) appliedOnce(ids ...string) error {
	all, err := s.effects()
	if err != nil {
		return err
	}
	want := map[string]int{}
	for _, id := range ids {
		want[id] = 1
	}
	if !maps.Equal(all, want) {
		return fmt.Errorf("the messages took effect this often: %v; want once for each of %q, and no others", all, ids)
	}
	return nil
}

// wantApplied checks that exactly these messages took effect, each once.
func (s *scenario) wantApplied(ids ...string) { s.check(s.appliedOnce(ids...)) }

// waitApplied waits until exactly these messages have taken effect, each once.
func (s *scenario) waitApplied(ids ...string) {
	s.eventually(func() error { return s.appliedOnce(ids...) })
}

// wantClaims checks the number of claims in the database.
func (s *scenario) wantClaims(want int) {
	var n int
	s.check(s.db.DB.QueryRowContext(s.t.Context(), "SELECT count(*) FROM "+s.store.Claims).Scan(&n))
	if n != want {
		s.fail("the database has %d claims, want %d", n, want)
	}
}

// wantNoFailures checks that no message is held, and no failed attempt is counted.
func (s *scenario) wantNoFailures() {
	for h, err := range s.db.Store.Held(s.t.Context(), yekbar.HeldFilter{}) {
		s.check(err)
		s.fail("message %q is held as %s (reason %s) after the errors %q, want no held message", h.MessageID, h.State, h.Reason, h.Errors)
	}
	var failed int
	s.check(s.db.DB.QueryRowContext(s.t.Context(), "SELECT coalesce(max(failed), 0) FROM "+s.store.Attempts).Scan(&failed))
	if failed > 0 {
		s.fail("the database counts %d failed attempts of a message, want none", failed)
	}
}

// eventually waits until condition returns nil. If that takes too long, the scenario ends
// with its last error.
func (s *scenario) eventually(condition func() error) {
	var err error
	met := await.Within(s.patience(), func() bool {
		err = condition()
		return err == nil
	})
	if !met {
		s.fail("after %v: %w", s.patience(), err)
	}
}

// atLeast returns an error if got is less than want. what completes "GOT messages …".
func atLeast(want, got int, what string) error {
	if got < want {
		return fmt.Errorf("%d %s, want %d", got, what, want)
	}
	return nil
}

// wantAllAcknowledged checks that the broker has no unacknowledged message left.
func (s *scenario) wantAllAcknowledged() {
	if s.sub.Left != nil {
		s.eventually(func() error {
			n, err := s.sub.Left(s.t.Context())
			if err == nil && n > 0 {
				err = fmt.Errorf("the broker has %d messages that are not acknowledged, want none", n)
			}
			return err
		})
		return
	}
	source, err := openSource(s.t.Context(), s.sub.SourceURL)
	s.check(err)
	ctx, cancel := context.WithTimeout(s.t.Context(), s.f.Lease+time.Second)
	defer cancel()
	ds, err := source.Receive(ctx, 1)
	if ctx.Err() != nil {
		err = nil // no message came
	}
	for _, d := range ds {
		m, decoding := d.Message()
		if decoding == nil {
			decoding = fmt.Errorf("message %q was delivered again although all messages are acknowledged", m.ID)
		}
		err = errors.Join(err, decoding)
	}
	s.check(errors.Join(err, source.Close(s.t.Context())))
}

// waitSettled waits, while a worker runs, until the broker has nothing left that it could
// deliver again.
func (s *scenario) waitSettled() {
	if s.sub.Left != nil {
		s.wantAllAcknowledged()
		return
	}
	wait.For(s.t.Context(), s.f.Lease+time.Second)
}

// throughProxy returns a proxy in front of the broker, and the URL of the source
// through it.
func (s *scenario) throughProxy() (p *proxy.Proxy, sourceURL string) {
	s.t.Helper()
	u, err := url.Parse(s.sub.SourceURL)
	if err != nil || u.Port() == "" {
		s.t.Fatal("brokersuite: the source's URL has no host and port, so set Fixture.NoRelay")
	}
	p = proxy.StartTCP(s.t, proxy.TCP{Servers: []string{u.Host}})
	if s.f.Via != nil {
		return p, s.f.Via(s.t, s.sub.SourceURL, p.Address())
	}
	u.Host = p.Address()
	return p, u.String()
}
