// Package billing is a service with a consumer over NATS and an effect. It uses only what
// the release has, so that tests can build it with the release too.
//
// The consumer writes each order into the table booked, and plans its charge.
package billing

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql" // registers a driver
	"github.com/jackc/pgx/v5"
	_ "modernc.org/sqlite" // registers a driver

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	// Variable is the environment variable that has the Config, as JSON.
	Variable = "YEKBAR_TEST_BILLING"
	// Table creates the handler's table. It has no key that would hide a repetition.
	Table = "CREATE TABLE booked (order_no INT NOT NULL, pid INT NOT NULL)"
)

// Config configures one process.
type Config struct {
	Driver, DSN string // pgx, mysql or sqlite; pgx uses pgxstore
	Source      string // the URL of a durable
	Provider    string // the URL that gets the charges
	// Consumer and Effect have a name, and then its former names. Without a Consumer, the
	// process only makes calls.
	Consumer, Effect []string
	NoCalls          bool // the process only plans the charges
}

// Main runs the service until its standard input ends, and returns the exit status.
func Main() int {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // an error is an end, too
		stop()
	}()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func run(ctx context.Context) error {
	var c Config
	if err := json.Unmarshal([]byte(os.Getenv(Variable)), &c); err != nil {
		return err
	}
	if c.Driver == "pgx" {
		pool, err := pgxstore.Open(ctx, c.DSN)
		if err != nil {
			return err
		}
		defer pool.Close()
		return serve(ctx, c, pgxstore.New(pool, pgxstore.Config{}), func(ctx context.Context, tx pgx.Tx, text string) error {
			_, err := tx.Exec(ctx, text)
			return err
		})
	}
	db, err := sqlstore.Open(c.Driver, c.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	dialect := map[string]sqlstore.Dialect{"mysql": sqlstore.MariaDB, "sqlite": sqlstore.SQLite}[c.Driver]
	return serve(ctx, c, sqlstore.New(db, dialect, sqlstore.Config{}), func(ctx context.Context, tx *sql.Tx, text string) error {
		_, err := tx.ExecContext(ctx, text)
		return err
	})
}

func serve[Tx any](ctx context.Context, c Config, store yekbar.Store[Tx], exec func(context.Context, Tx, string) error) (err error) {
	app := service.New(store, service.Config{})
	var charge *effect.Effect[Tx]
	if c.NoCalls {
		charge, err = effect.New(c.Effect[0], store, c.charge, nil, effect.Config{})
		app.Check(err)
	} else {
		charge = app.Effect(c.Effect[0], c.charge, nil, effect.Config{}, worker.Config{Concurrency: 1, FormerNames: c.Effect[1:]})
	}
	book := func(ctx context.Context, tx Tx, m *yekbar.Message) error {
		if err := exec(ctx, tx, fmt.Sprintf("INSERT INTO booked VALUES (%s, %d)", m.ID, os.Getpid())); err != nil {
			return err
		}
		return charge.PlanJSON(ctx, tx, "", json.Number(m.ID))
	}
	if len(c.Consumer) > 0 {
		from := app.Source(natsbroker.OpenSource(ctx, c.Source))
		app.Consume(c.Consumer[0], from, book, yekbar.Config{}, worker.Config{Concurrency: 2, FormerNames: c.Consumer[1:]})
	}
	return app.Run(ctx)
}

func (c Config) charge(ctx context.Context, call *effect.Call) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("%s?order=%s&pid=%d", c.Provider, call.Payload, os.Getpid()), nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return nil, err
	}
	return nil, response.Body.Close()
}
