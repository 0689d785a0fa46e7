package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	shopRole       = "shop"
	streamName     = "ORDERS"
	topic          = "orders.placed"
	consumerName   = "inventory"
	effectName     = "charge-card"
	callsPerSecond = 50

	// The table has no unique key, so a double shows as two rows.
	shopTable = `CREATE TABLE steps (number int, step int, process text, at timestamptz DEFAULT clock_timestamp())`
)

// An order is the body of a request, and the payload of its messages.
type order struct {
	Number    int
	Customer  string        // the ordering key
	Imported  bool          // it begins at the broker, and is not charged
	Culprit   bool          // it is the fault, so its time is not measured
	Poison    bool          // it kills its process
	Work      time.Duration // how long its handler takes
	FailUntil time.Time     // its handler fails until then
}

func (o order) id() string { return strconv.Itoa(o.Number) }

// A release is a variant of the shop's code.
type release struct {
	Broken bool // the consumer's handler always fails
	NoKeys bool // the provider knows no idempotency keys, so the effect has Ask instead of Repeat
	ByKey  bool // each customer's orders wait for each other; over NATS that needs a single process
}

type shopConfig struct {
	release
	Name, Log                string
	Database, NATS, Provider string // URLs
	API, Admin               string // addresses
}

type shop struct {
	shopConfig
	box     *outbox.Outbox[pgx.Tx]
	charges *effect.Effect[pgx.Tx]
}

// runShop is one process of the shop.
func runShop(ctx context.Context, c shopConfig, _ <-chan string) error {
	signal.Ignore(os.Interrupt) // Ctrl-C is for the soak, which then ends this process
	file, err := os.OpenFile(c.Log, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	slog.SetDefault(slog.New(slog.NewTextHandler(file, nil)).With("process", c.Name))
	pool, err := pgxstore.Open(ctx, c.Database+"&pool_max_conns=40")
	if err != nil {
		return err
	}
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})
	app := service.New(store, service.Config{})
	app.Check(store.Migrate(ctx))
	s := &shop{shopConfig: c}
	s.addParts(ctx, app)
	return app.Run(ctx)
}

func (s *shop) addParts(ctx context.Context, app *service.Service[pgx.Tx]) {
	s.box = app.Outbox(app.Publisher(natsbroker.OpenPublisher(ctx, s.NATS)), outbox.Config{}, outbox.RelayConfig{})

	calls := effect.Config{Rate: callsPerSecond, Repeat: 23 * time.Hour}
	if s.NoKeys {
		calls.Repeat, calls.Ask = 0, s.wasCharged
	}
	payments := effect.HTTP{URL: s.Provider, Header: http.Header{processHeader: {s.Name}}}
	s.charges = app.Effect(effectName, payments.Do, effect.ThenJSON(s.markPaid), calls, worker.Config{})

	work := worker.Config{Order: worker.Unordered}
	if s.ByKey {
		work = worker.Config{Order: worker.ByKey, SingleProcess: true}
	}
	source := fmt.Sprintf("%s/%s/%s?ensure=true&stream_subjects=%s&stream_max_age=24h", s.NATS, streamName, consumerName, topic)
	app.Consume(consumerName, app.Source(natsbroker.OpenSource(ctx, source)), yekbar.JSON(s.reserve), yekbar.Config{Scope: yekbar.ScopeGlobal}, work)

	api := app.Keyed("shop", s.accept, httpkey.Config{Caller: func(*http.Request) string { return "web" }})
	app.Serve(&http.Server{Addr: s.API, Handler: api, ReadTimeout: 10 * time.Second})
	app.ServeProbes(&http.Server{Addr: s.Admin, Handler: http.HandlerFunc(serveMemory), ReadTimeout: 10 * time.Second})
}

func (s *shop) accept(w http.ResponseWriter, r *http.Request, tx pgx.Tx) error {
	var o order
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		return err
	}
	if err := s.record(r.Context(), tx, o, accepted); err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return s.box.AddJSON(r.Context(), tx, topic, o.Customer, o)
}

func (s *shop) reserve(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o order) error {
	switch {
	case s.Broken:
		return errors.New("the price list is not loaded")
	case time.Now().Before(o.FailUntil):
		return errors.New("the tenant's warehouse is unknown")
	case o.Poison:
		return syscall.Kill(os.Getpid(), syscall.SIGKILL)
	case o.Work > 0:
		subprocess.Say("%s", o.id()) // for inHandler
		if !wait.For(ctx, o.Work) {
			return ctx.Err()
		}
	}
	if err := s.record(ctx, tx, o, reserved); err != nil || o.Imported {
		return err
	}
	return s.charges.Plan(ctx, tx, &yekbar.Message{ID: o.id(), OrderingKey: o.Customer, Payload: m.Payload})
}

func (s *shop) markPaid(ctx context.Context, tx pgx.Tx, _ *effect.Call, o order, _ struct{}) error {
	return s.record(ctx, tx, o, paid)
}

func (s *shop) wasCharged(ctx context.Context, call *effect.Call) (answer []byte, done bool, err error) {
	err = get(ctx, s.Provider+"?order="+call.ID, &done)
	return []byte("{}"), done, err
}

func (s *shop) record(ctx context.Context, tx pgx.Tx, o order, done step) error {
	_, err := tx.Exec(ctx, `INSERT INTO steps (number, step, process) VALUES ($1, $2, $3)`, o.Number, done, s.Name)
	return err
}

// memory is the memory use of a process.
type memory struct {
	Live       uint64 // bytes of the heap after a collection
	Peak       uint64 // bytes that Go has taken from the system; it never falls
	Goroutines int
}

func serveMemory(w http.ResponseWriter, _ *http.Request) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	_ = json.NewEncoder(w).Encode(memory{m.HeapAlloc, m.Sys, runtime.NumGoroutine()}) // the reader reports a failure
}
