package proof_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/redis/go-redis/v9"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

// A handWritten worker takes only the broker's adapter from Yekbar. Its kind names its
// mistake, or its way to be right. These variables make it slow:
//
//	START_TAKES     before it subscribes
//	HANDLING_TAKES  before each transaction
//	ERROR_TAKES     after each error
//	RETRY_AFTER     until a failed message comes again
//	POLL_EVERY      between two looks of a poller
type handWritten struct {
	kind   string
	db     *sql.DB
	claim  string    // inserts an ID unless it is there
	memory *sync.Map // of IDs
}

// receive calls handle for each message. Its handler runs beside it, as in most clients, so
// that the worker also gets a copy of the message in hand.
func receive(ctx context.Context, source broker.Source, handle func(broker.Delivery, *yekbar.Message)) error {
	var oneAtATime sync.Mutex
	for {
		ds, err := source.Receive(ctx, 1)
		if err != nil {
			return err
		}
		m, err := ds[0].Message()
		if err != nil {
			return err
		}
		go func() {
			oneAtATime.Lock()
			defer oneAtATime.Unlock()
			handle(ds[0], m)
		}()
	}
}

func (w handWritten) run(ctx context.Context, source broker.Source) error {
	return receive(ctx, source, func(d broker.Delivery, m *yekbar.Message) {
		if w.kind == "acknowledges first" {
			_ = d.Ack(ctx)
		}
		switch {
		case w.handle(ctx, m) == nil:
			_ = d.Ack(ctx)
		case w.kind != "leaves a failure to the lease":
			_ = d.Nack(ctx, cmp.Or(durationOf("RETRY_AFTER"), 100*time.Millisecond))
		}
	})
}

func (w handWritten) handle(ctx context.Context, m *yekbar.Message) error {
	if w.kind == "needs a content type" && m.Header.Get("content-type") == "" {
		return nil
	}
	wait.For(ctx, durationOf("HANDLING_TAKES"))
	err := w.apply(ctx, m)
	if err == nil {
		return nil
	}

	wait.For(ctx, durationOf("ERROR_TAKES"))
	switch w.kind {
	case "hides errors":
		return nil
	case "trusts any unique violation", "keeps a ledger":
		if isUniqueViolation(err) {
			return nil
		}
	case "records failures":
		_, err = w.db.ExecContext(ctx, "INSERT INTO notes VALUES ('"+m.ID+"', 'FAILED')")
	}
	return err
}

// A step is a part of a transaction. goOn is false for a duplicate.
type step func() (goOn bool, err error)

func (w handWritten) apply(ctx context.Context, m *yekbar.Message) error {
	var o order
	if err := json.Unmarshal(m.Payload, &o); err != nil {
		return err
	}
	tx, err := w.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	for _, step := range w.steps(ctx, tx, m.ID, o) {
		if goOn, err := step(); err != nil || !goOn {
			return err
		}
	}

	err = tx.Commit()
	isFromServer := errors.As(err, new(*pgconn.PgError)) || errors.As(err, new(*mysql.MySQLError))
	if w.kind == "ignores the error of COMMIT" || (w.kind == "trusts a COMMIT without a reply" && !isFromServer) {
		return nil
	}
	return err
}

func (w handWritten) steps(ctx context.Context, tx *sql.Tx, id string, o order) []step {
	exec := tx.ExecContext
	change := func() (bool, error) { return oneRow(exec(ctx, o.change())) }
	claim := func() (bool, error) { return oneRow(exec(ctx, w.claim, id)) }
	count := "SELECT COUNT(*) = 0 FROM inbox WHERE id = '" + id + "'"

	switch w.kind {
	case "claims last":
		return []step{change, claim}
	case "has no claim":
		exec = w.db.ExecContext
		return []step{change}
	case "commits twice":
		exec = w.db.ExecContext
	case "looks first":
		look := func() (isNew bool, err error) {
			if err = tx.QueryRowContext(ctx, count).Scan(&isNew); err == nil {
				_, err = claim()
			}
			return isNew, err
		}
		return []step{look, change}
	case "takes a failed look for a duplicate":
		look := func() (isNew bool, _ error) {
			_ = w.db.QueryRowContext(ctx, count).Scan(&isNew)
			return isNew, nil
		}
		return []step{look, claim, change}
	case "takes a failed claim for a duplicate":
		carelessClaim := func() (bool, error) {
			isNew, _ := claim()
			return isNew, nil
		}
		return []step{carelessClaim, change}
	case "remembers the ID before COMMIT":
		remember := func() (bool, error) {
			_, known := w.memory.LoadOrStore(id, true)
			return !known, nil
		}
		return []step{claim, change, remember}
	case "marks in Redis":
		mark := func() (bool, error) {
			client := redis.NewClient(&redis.Options{Addr: os.Getenv("REDIS")})
			defer func() { _ = client.Close() }()
			return client.SetNX(ctx, os.Getenv("PREFIX")+id, 1, time.Hour).Result()
		}
		return []step{mark, change}
	case "keeps a ledger":
		book := func() (bool, error) {
			return oneRow(exec(ctx, fmt.Sprintf("INSERT INTO ledger (id, units) VALUES ('%s', %d)", id, o.Units)))
		}
		return []step{book}
	}
	return []step{claim, change}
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

// jobsTable is the table of a poller.
const jobsTable = "CREATE TABLE jobs (id TEXT PRIMARY KEY, payload TEXT, done BOOL DEFAULT false, due TIMESTAMPTZ DEFAULT now());"

// A poller stores each message, acknowledges it, and applies it later. It needs PostgreSQL.
type poller struct {
	db      *sql.DB
	givesUp bool // it marks a failed job as done
}

func (p poller) run(ctx context.Context, source broker.Source) error {
	go func() {
		for range time.Tick(cmp.Or(durationOf("POLL_EVERY"), 300*time.Millisecond)) {
			if id, err := p.applyNext(ctx); err != nil {
				_, _ = p.db.ExecContext(ctx, "UPDATE jobs SET done = done OR $2, due = now() + $3 WHERE id = $1", id, p.givesUp, durationOf("RETRY_AFTER"))
			}
		}
	}()
	return receive(ctx, source, func(d broker.Delivery, m *yekbar.Message) {
		if _, err := p.db.ExecContext(ctx, "INSERT INTO jobs VALUES ($1, $2) ON CONFLICT DO NOTHING", m.ID, string(m.Payload)); err != nil {
			_ = d.Nack(ctx, 100*time.Millisecond)
			return
		}
		_ = d.Ack(ctx)
	})
}

func (p poller) applyNext(ctx context.Context) (id string, err error) {
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback() }()

	var payload []byte
	var o order
	err = tx.QueryRowContext(ctx, "SELECT id, payload FROM jobs WHERE NOT done AND due <= now() LIMIT 1 FOR UPDATE SKIP LOCKED").Scan(&id, &payload)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	if err == nil {
		err = json.Unmarshal(payload, &o)
	}
	if err == nil {
		_, err = tx.ExecContext(ctx, o.change())
	}
	if err == nil {
		_, err = tx.ExecContext(ctx, "UPDATE jobs SET done = true WHERE id = $1", id)
	}
	if err == nil {
		err = tx.Commit()
	}
	return id, err
}
