package mqtt_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A meter has numbered readings in 50 ordering keys, from a Mosquitto with its own limits.
type meter struct {
	t         *testing.T
	config    mqttbroker.SourceConfig
	publisher *mqttbroker.Publisher
	pool      *pgxpool.Pool
	sent      int
}

func newMeter(t *testing.T) *meter {
	url := servers.Mosquitto(t)
	m := &meter{t: t, config: subscribe(t, url), publisher: publisher(t, url)}
	m.config.Group = ""

	m.pool = must.Get(pgxstore.Open(t.Context(), drivers.MigratedPostgreSQL(t)))
	t.Cleanup(m.pool.Close)
	must.Get(m.pool.Exec(t.Context(), "CREATE TABLE readings (place bigserial, number int NOT NULL)"))
	return m
}

// start runs a worker. Its handler calls before first.
func (m *meter) start(before func(ctx context.Context, number int) error) (w *worker.Worker, stop func()) {
	handle := func(ctx context.Context, tx pgx.Tx, message *yekbar.Message) error {
		number := must.Get(strconv.Atoi(message.ID))
		if err := before(ctx, number); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, "INSERT INTO readings (number) VALUES ($1)", number)
		return err
	}

	quiet := slog.New(slog.DiscardHandler)
	consumer := must.Get(yekbar.NewConsumer("meters", pgxstore.New(m.pool, pgxstore.Config{}), handle, yekbar.Config{Timeout: time.Minute, Logger: quiet}))
	w = must.Get(worker.New(newSource(m.t, m.config), consumer, worker.Config{Grace: time.Second, Logger: quiet}))

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		must.Succeed(m.t, <-ended)
	})
	m.t.Cleanup(stop)
	return w, stop
}

// send publishes more than the window and the server's queue hold together. It waits for the worker
// after each part, so that a busy machine loses nothing.
func (m *meter) send(w *worker.Worker) {
	const parts, inPart = 5, 500
	for range parts {
		var messages []*yekbar.Message
		for range inPart {
			m.sent++
			messages = append(messages, &yekbar.Message{ID: strconv.Itoa(m.sent), Topic: m.config.Filters[0], OrderingKey: fmt.Sprint(m.sent % 50)})
		}
		must.Succeed(m.t, m.publisher.Publish(withTimeout(m.t), messages))
		await.True(m.t, waitLimit, fmt.Sprint(m.sent, " messages are received"), func() bool { return int(w.Stats().Received) >= m.sent })
	}
}

func (m *meter) count(query string) (n int) {
	must.Succeed(m.t, m.pool.QueryRow(m.t.Context(), query).Scan(&n))
	return n
}

func (m *meter) wantEachOnceAndInOrder() {
	await.True(m.t, 4*waitLimit, "all messages are applied", func() bool {
		return m.count("SELECT count(DISTINCT number) FROM readings") == m.sent
	})

	const outOfLine = `SELECT count(*) FROM (
		SELECT number - lag(number) OVER (PARTITION BY number % 50 ORDER BY place) AS step FROM readings
	) steps WHERE step <> 50`
	if n := m.count(outOfLine); n > 0 {
		m.t.Errorf("%d messages were applied twice, or out of order", n)
	}
}

func TestAFailingMessageLetsOthersPass(t *testing.T) {
	t.Parallel()
	servers.Long(t)
	m := newMeter(t)

	var repaired atomic.Bool
	w, _ := m.start(func(_ context.Context, number int) error {
		if number == 1 && !repaired.Load() {
			return yekbar.RetryAfter(errors.New("the tariff service is busy"), 4*time.Second)
		}
		return nil
	})
	m.send(w)

	repaired.Store(true)
	m.wantEachOnceAndInOrder()
}

// The first message is acknowledged while its handler runs, and that handler never commits.
func TestARunningMessageLetsOthersPass(t *testing.T) {
	t.Parallel()
	servers.Long(t)
	m := newMeter(t)

	w, stop := m.start(func(ctx context.Context, number int) error {
		if number == 1 {
			<-ctx.Done()
		}
		return ctx.Err()
	})
	m.send(w)
	stop()

	m.start(func(context.Context, int) error { return nil })
	m.wantEachOnceAndInOrder()
}

// All handlers wait, as for a locked row, and would use every connection of the pool.
func TestMessagesAreStoredWhileAllHandlersWait(t *testing.T) {
	t.Parallel()
	servers.Long(t)
	m := newMeter(t)

	unlocked := make(chan struct{})
	w, _ := m.start(func(ctx context.Context, _ int) error {
		select {
		case <-unlocked:
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	m.send(w)

	close(unlocked)
	m.wantEachOnceAndInOrder()
}
