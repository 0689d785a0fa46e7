package proof_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/worker"
)

// The workers in Go that yekbar verify tests. They use the tables of examples/verify.

var rightWorkers = []string{"yekbar", "claims first", "claims last"}

var wrongWorkers = []wrongWorker{
	{"has no claim", "copies", "doesn't recognise"},
	{"has no claim", "lost-reply", "doesn't recognise"},
	{"acknowledges first", "kill-before-commit", "before the change is committed"},
	{"commits twice", "kill-after-commit", "separately"},
	{"looks first", "two-workers", "stores it later"},
	{"hides errors", "transient-error", "whose change has failed"},
	{"trusts any unique violation", "unique-violation", "every unique violation"},
}

// A wrongWorker names a check that must catch it, and a part of the likely mistake.
type wrongWorker struct{ kind, check, likely string }

type order struct {
	SKU   string
	Units int
}

func (o order) change() string {
	return fmt.Sprintf("UPDATE stock SET units = units - %d WHERE sku = '%s'", o.Units, o.SKU)
}

// work runs a worker. own has the style and the name of an ownWorker, or nothing.
func work(ctx context.Context, kind string, own []string) error {
	driver, dsn, claim := "pgx", os.Getenv("DATABASE_URL"), "INSERT INTO inbox VALUES ($1) ON CONFLICT DO NOTHING"
	if strings.HasPrefix(dsn, "mysql:") {
		driver, claim = "mysql", "INSERT IGNORE INTO inbox VALUES (?)"
		dsn = os.ExpandEnv("$DATABASE_USER:$DATABASE_PASSWORD@tcp($DATABASE_HOST:$DATABASE_PORT)/$DATABASE_NAME")
	}
	db, err := sqlstore.Open(driver, dsn)
	if err != nil {
		return err
	}
	for statement := range strings.FieldsFuncSeq(os.Getenv("AT_START"), func(r rune) bool { return r == ';' }) {
		if _, err := db.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	if len(own) > 0 {
		return ownWorker{handWritten{kind, db, claim}, own[1]}.run(ctx, own[0])
	}
	source, err := openSource(ctx, os.Getenv("SOURCE_URL"))
	switch {
	case err != nil:
		return err
	case kind != "yekbar":
		return handWritten{kind, db, claim}.run(ctx, source)
	case driver == "mysql":
		return runYekbar(ctx, source, sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{}), (*sql.Tx).ExecContext)
	}
	pool, err := pgxpool.New(ctx, dsn)
	if err != nil {
		return err
	}
	return runYekbar(ctx, source, pgxstore.New(pool, pgxstore.Config{}), pgx.Tx.Exec)
}

func openSource(ctx context.Context, url string) (broker.Source, error) {
	switch {
	case strings.HasPrefix(url, "kafka:"):
		return kafkabroker.OpenSource(ctx, url)
	case strings.HasPrefix(url, "amqp:"):
		return rabbitbroker.OpenSource(ctx, url)
	}
	return natsbroker.OpenSource(ctx, url)
}

func runYekbar[Tx, Result any](ctx context.Context, source broker.Source, store yekbar.Store[Tx], exec func(Tx, context.Context, string, ...any) (Result, error)) error {
	if err := store.(yekbar.Migrator).Migrate(ctx); err != nil {
		return err
	}
	consumer, err := yekbar.NewConsumer("inventory", store, yekbar.JSON(func(ctx context.Context, tx Tx, _ *yekbar.Message, o order) error {
		_, err := exec(tx, ctx, o.change())
		return err
	}), yekbar.Config{})
	if err != nil {
		return err
	}
	w, err := worker.New(source, consumer, worker.Config{})
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// A handWritten worker takes only the broker's adapter from Yekbar.
type handWritten struct {
	kind  string
	db    *sql.DB
	claim string // inserts an ID unless it is there
}

func (w handWritten) run(ctx context.Context, source broker.Source) error {
	for {
		ds, err := source.Receive(ctx, 1)
		if err != nil {
			return err
		}
		m, err := ds[0].Message()
		if err != nil {
			return err
		}
		if w.kind == "acknowledges first" {
			_ = ds[0].Ack(ctx)
		}
		if w.handle(ctx, m) != nil {
			_ = ds[0].Nack(ctx, 100*time.Millisecond)
		} else {
			_ = ds[0].Ack(ctx)
		}
	}
}

func (w handWritten) handle(ctx context.Context, m *yekbar.Message) error {
	var o order
	if err := json.Unmarshal(m.Payload, &o); err != nil {
		return err
	}
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	exec := tx.ExecContext
	change := func() (bool, error) { return oneRow(exec(ctx, o.change())) }
	claim := func() (bool, error) { return oneRow(exec(ctx, w.claim, m.ID)) }
	steps := []func() (goOn bool, err error){claim, change}
	switch w.kind {
	case "claims last":
		steps[0], steps[1] = change, claim
	case "has no claim":
		steps, exec = steps[1:], w.db.ExecContext
	case "commits twice":
		exec = w.db.ExecContext
	case "looks first":
		steps[0] = func() (isNew bool, err error) {
			if err = tx.QueryRowContext(ctx, "SELECT COUNT(*) = 0 FROM inbox WHERE id = '"+m.ID+"'").Scan(&isNew); err == nil {
				_, err = claim()
			}
			return isNew, err
		}
	}
	for _, step := range steps {
		switch goOn, err := step(); {
		case err != nil && w.kind == "hides errors", isUniqueViolation(err) && w.kind == "trusts any unique violation":
			return nil
		case err != nil && w.kind == "records failures":
			_, err = w.db.ExecContext(ctx, "INSERT INTO notes VALUES ('"+m.ID+"', 'FAILED')")
			return err
		case err != nil, !goOn:
			return err
		}
	}
	return tx.Commit()
}

func oneRow(r sql.Result, err error) (bool, error) {
	if err != nil {
		return false, err
	}
	n, err := r.RowsAffected()
	return n == 1, err
}

func isUniqueViolation(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && pg.Code == "23505" || errors.Is(err, &mysql.MySQLError{Number: 1062})
}
