package main

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	shopRole       = "shop"
	streamName     = "ORDERS"
	topic          = "orders"
	consumerName   = "inventory"
	effectName     = "charge-card"
	callsPerSecond = 50

	// An order's steps have no unique key, so a double shows as two rows. MariaDB accepts this too.
	shopTable = `CREATE TABLE steps (id serial, number int, step int, process text, at_us bigint)`

	takeStock = `UPDATE stock SET units = units - 1 WHERE sku = 1`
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
	NoAsk  bool // with NoKeys: the provider can't be asked either, so a call without an answer is unknown
	OneRow bool // each order updates the only row of the table stock
	Listen bool // the relay waits for notifications of PostgreSQL
	ByKey  bool // each customer's orders wait for each other; over NATS that needs a single process
}

type shopConfig struct {
	release
	Name, Log                  string
	Driver                     string // of database/sql, for sqlstore; empty for pgxstore
	Pool                       int    // connections to the database
	Database, Broker, Provider string // URLs
	API, Admin                 string // addresses
}

type shop[Tx any] struct {
	shopConfig
	exec    func(ctx context.Context, tx Tx, statement string, args ...any) error
	box     *outbox.Outbox[Tx]
	charges *effect.Effect[Tx]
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
	if c.Driver == "" {
		return runOnPgx(ctx, c)
	}
	return runOnSQL(ctx, c)
}

func (s *shop[Tx]) run(ctx context.Context, store yekbar.Store[Tx], migrate func(context.Context) error) error {
	app := service.New(store, service.Config{})
	app.Check(migrate(ctx))
	link, err := s.openBroker(ctx, app)
	if err != nil {
		return err
	}
	if link.client != nil {
		defer link.client.Close()
	}
	s.addParts(app, link)
	return app.Run(ctx)
}

func (s *shop[Tx]) addParts(app *service.Service[Tx], link brokerLink) {
	s.box = app.Outbox(link.publisher, outbox.Config{}, outbox.RelayConfig{Listen: s.Listen})

	calls := effect.Config{Rate: callsPerSecond, Repeat: 23 * time.Hour}
	if s.NoKeys {
		calls.Repeat, calls.Ask = 0, s.wasCharged
	}
	if s.NoAsk {
		calls.Ask = nil
	}
	payments := effect.HTTP{URL: s.Provider, Header: http.Header{processHeader: {s.Name}}}
	s.charges = app.Effect(effectName, payments.Do, effect.ThenJSON(s.markPaid), calls, worker.Config{})

	work := worker.Config{Order: worker.Unordered}
	if s.ByKey {
		work = worker.Config{Order: worker.ByKey, SingleProcess: true}
	}
	app.Consume(consumerName, link.source, yekbar.JSON(s.reserve), yekbar.Config{Scope: yekbar.ScopeGlobal}, work)

	api := app.Keyed("shop", s.accept, httpkey.Config{Caller: func(*http.Request) string { return "web" }})
	app.Serve(&http.Server{Addr: s.API, Handler: api, ReadTimeout: 10 * time.Second})
	app.ServeProbes(&http.Server{Addr: s.Admin, Handler: adminPages(app.Health), ReadTimeout: 10 * time.Second})
}

func (s *shop[Tx]) accept(w http.ResponseWriter, r *http.Request, tx Tx) error {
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

func (s *shop[Tx]) reserve(ctx context.Context, tx Tx, m *yekbar.Message, o order) error {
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
	if s.OneRow {
		if err := s.exec(ctx, tx, takeStock); err != nil {
			return err
		}
	}
	if err := s.record(ctx, tx, o, reserved); err != nil || o.Imported {
		return err
	}
	return s.charges.Plan(ctx, tx, &yekbar.Message{ID: o.id(), OrderingKey: o.Customer, Payload: m.Payload})
}

func (s *shop[Tx]) markPaid(ctx context.Context, tx Tx, _ *effect.Call, o order, _ struct{}) error {
	return s.record(ctx, tx, o, paid)
}

func (s *shop[Tx]) wasCharged(ctx context.Context, call *effect.Call) (answer []byte, done bool, err error) {
	err = get(ctx, s.Provider+"?order="+call.ID, &done)
	return []byte("{}"), done, err
}

func (s *shop[Tx]) record(ctx context.Context, tx Tx, o order, done step) error {
	const insert = `INSERT INTO steps (number, step, process, at_us) VALUES ($1, $2, $3, $4)`
	return s.exec(ctx, tx, insert, o.Number, int(done), s.Name, time.Now().UnixMicro())
}
