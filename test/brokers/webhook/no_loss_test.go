package webhook

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

// A oneTimeSender never repeats a request, and hangs up after ten seconds, as GitHub does.
type oneTimeSender struct {
	url  string
	sent int
}

// send posts n events, one after each pause. It returns their number by the status of the answer,
// with 0 for none.
func (s *oneTimeSender) send(ctx context.Context, n int, pause time.Duration) map[int]int {
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	var mu sync.Mutex
	answers := map[int]int{}

	var requests sync.WaitGroup
	for range n {
		s.sent++
		request := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, s.url, strings.NewReader("{}")))
		request.Header.Set("X-GitHub-Delivery", fmt.Sprint("event-", s.sent))

		requests.Go(func() {
			status := 0
			if answer, err := client.Do(request); err == nil {
				status = answer.StatusCode
				_ = answer.Body.Close()
			}
			mu.Lock()
			defer mu.Unlock()
			answers[status]++
		})
		<-time.After(pause)
	}
	requests.Wait()
	return answers
}

// The handlers and the parking share four connections, as with pgx's default. The tests
// of package webhook have the other cases, in virtual time.
func TestAThousandEventsOnTheDefaultPool(t *testing.T) {
	servers.Long(t)
	servers.Slot(t)
	ctx := t.Context()
	quiet := slog.New(slog.DiscardHandler)

	url := servers.PostgreSQL(t)
	config := must.Get(pgxpool.ParseConfig(url))
	config.MaxConns = 4
	pgxstore.Guard(config)
	pool := must.Get(pgxpool.NewWithConfig(ctx, config))
	t.Cleanup(pool.Close)
	store := pgxstore.New(pool, pgxstore.Config{})
	must.Succeed(t, store.Migrate(ctx))
	must.Get(pool.Exec(ctx, "CREATE TABLE events (id text)"))

	var broken atomic.Bool
	var takes atomic.Int64
	book := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message) error {
		if broken.Load() {
			return errors.New("the release is broken")
		}
		select {
		case <-time.After(time.Duration(takes.Load())):
		case <-ctx.Done():
		}
		_, err := tx.Exec(ctx, "INSERT INTO events VALUES ($1)", m.ID)
		return err
	}

	source := must.Get(webhook.New(webhook.Config{Topic: "events", Format: webhook.GitHub, Unsigned: "a test", Logger: quiet}))
	server := httptest.NewServer(source)
	t.Cleanup(server.Close)
	consumer := must.Get(yekbar.NewConsumer("ci", store, book, yekbar.Config{Timeout: 3 * time.Second, Logger: quiet}))
	w := must.Get(worker.New(source, consumer, worker.Config{Logger: quiet}))
	var running sync.WaitGroup
	running.Go(func() { must.Succeed(t, w.Run(ctx)) })
	t.Cleanup(running.Wait)
	<-w.Prepared()

	// On a busy machine an answer may come too late. The worker then stores the event all the same.
	sender := &oneTimeSender{url: server.URL}
	send := func(phase string, pause time.Duration) {
		began := time.Now()
		answers := sender.send(ctx, 200, pause)
		t.Logf("%s: the answers by status are %v, after %v", phase, answers, time.Since(began).Round(100*time.Millisecond))
	}
	setPaused := func(paused bool) {
		must.Succeed(t, store.SetPaused(ctx, "ci", paused, yekbar.Actor{Name: "oncall", Reason: "a test"}))
		await.True(t, time.Minute, "the worker has noticed the command", func() bool {
			return (w.Stats().Paused == worker.PausedByPerson) == paused
		})
	}

	size := func() (bytes int) {
		const query = "SELECT pg_total_relation_size('yekbar.held_messages') + pg_total_relation_size('yekbar.processed_messages')"
		must.Succeed(t, pool.QueryRow(ctx, query).Scan(&bytes))
		return bytes
	}

	setPaused(true)
	before := size()
	send("a burst in a pause", 0)
	t.Logf("an event with an empty payload takes %d bytes", (size()-before)/sender.sent)

	takes.Store(int64(300 * time.Millisecond))
	setPaused(false)
	send("a burst behind the parked events, 300 ms each", 0)

	takes.Store(int64(time.Hour))
	send("a burst, and the handler hangs", 0)

	broken.Store(true)
	send("a broken release", 20*time.Millisecond)

	broken.Store(false)
	takes.Store(int64(20 * time.Millisecond))
	send("a burst after the repair", 0)

	var rows, events int
	await.True(t, 3*time.Minute, "all events are booked", func() bool {
		must.Succeed(t, pool.QueryRow(ctx, "SELECT count(*), count(DISTINCT id) FROM events").Scan(&rows, &events))
		return events == sender.sent
	})
	if rows != events {
		t.Errorf("%d events were booked %d times", events, rows)
	}
}
