package brokersuite

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// quietTime is how long a session stays open after its last message.
const quietTime = 15 * time.Minute

// RunLongBacklog checks that timers wait for a backlog whose handlers are faster than the broker.
func RunLongBacklog(t *testing.T, f Fixture) {
	t.Helper()
	runOn(t, f.withDefaults(t), stores[0], func(s *scenario) { timersAwaitBacklog(s, 30_000, 0, worker.Config{}) })
}

func timersAwaitSlowHandlers(s *scenario) {
	timersAwaitBacklog(s, 120, 25*time.Millisecond, worker.Config{Concurrency: 2})
}

// timersAwaitBacklog pauses a consumer until all its timers are overdue. The messages that move
// most of them are the last of the backlog. Only the timer without such a message may fire.
// backlog is the number of other messages, and work the time that the handler needs for each.
func timersAwaitBacklog(s *scenario, backlog int, work time.Duration, c worker.Config) {
	s.prepare(false)
	app, store := s.startSessions(work, c)
	pause := func(paused bool) {
		s.must(store.SetPaused(s.t.Context(), consumerName, paused, yekbar.Actor{Name: "tester", Reason: "a test"}))
	}

	live := []string{"live-1", "live-2", "live-3", "live-4"}
	s.publish(beats("before", append(live, "quiet"))...)
	s.awaitCount("SELECT COUNT(*) FROM yekbar.held_messages WHERE reason = 'timer'", len(live)+1)
	pause(true)
	yekbartest.Wait(s.t, app)

	// These other sessions keep the consumer busy for longer than the timers need for a poll.
	others := make([]string, backlog)
	for i := range others {
		others[i] = fmt.Sprint("other-", i)
	}
	for some := range slices.Chunk(slices.Concat(others, live), 500) {
		s.publish(beats("paused", some)...)
	}
	yekbartest.Advance(s.t, 2*quietTime, app)
	s.wantClosed("during the pause", "")

	pause(false)
	s.awaitCount("SELECT COUNT(*) FROM yekbar.processed_messages WHERE message_id LIKE 'paused-%'", len(others)+len(live))
	yekbartest.Wait(s.t, app)
	s.wantClosed("after the pause", "quiet")
}

// beats returns a message for each session.
func beats(when string, sessions []string) (ms []*yekbar.Message) {
	for _, session := range sessions {
		ms = append(ms, &yekbar.Message{ID: when + "-" + session, OrderingKey: session, Payload: []byte(session)})
	}
	return ms
}

// startSessions runs a service in this process. It adds each session to the table effects when it closes it.
func (s *scenario) startSessions(work time.Duration, c worker.Config) (*service.Service[pgx.Tx], *pgxstore.Store) {
	ctx := s.t.Context()
	pool, err := pgxstore.Open(ctx, s.database+"&pool_max_conns=20")
	s.must(err)
	s.t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{})

	app := service.New(store, service.Config{Logger: slog.New(slog.NewTextHandler(s.t.Output(), nil))})
	idle := app.Timer("idle", func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		_, err := tx.Exec(ctx, "INSERT INTO effects (id) VALUES ($1)", m.OrderingKey)
		return err
	})
	beat := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		wait.For(ctx, work)
		if strings.HasPrefix(string(m.Payload), "other-") {
			return nil
		}
		return idle.Set(ctx, tx, string(m.Payload), quietTime, nil)
	}

	// The lease of a webhook is shorter than the default timeout.
	source := app.Source(openSource(ctx, s.sub.SourceURL))
	app.Consume(consumerName, source, beat, yekbar.Config{Timeout: 5 * time.Second}, c)

	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	s.t.Cleanup(func() { s.must(<-ended) })
	return app, store
}

// awaitCount waits until a query returns a number. It goes on while the count grows, because the
// time for a long backlog depends on the machine.
func (s *scenario) awaitCount(query string, want int) {
	var got int
	count := func(ctx context.Context) error {
		if err := s.db.DB.QueryRowContext(ctx, query).Scan(&got); err != nil || got == want {
			return err
		}
		return fmt.Errorf("%s returns %d, want %d", query, got, want)
	}

	for {
		before := got
		err := await.Poll(s.t.Context(), s.patience(), count)
		if err == nil || got <= before {
			s.check(err)
			return
		}
	}
}

func (s *scenario) wantClosed(when, want string) {
	var got string
	s.must(s.db.DB.QueryRowContext(s.t.Context(), "SELECT coalesce(string_agg(id, ' '), '') FROM effects").Scan(&got))
	if got != want {
		s.fail("%s, timers have closed the sessions %q, want %q", when, got, want)
	}
}
