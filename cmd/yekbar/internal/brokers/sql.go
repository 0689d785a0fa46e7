package brokers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/brokerurl"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

var sqlKind = &kind{
	name:         "queue",
	schemes:      []string{"sql"},
	subscription: "sql:DATABASE-URL?topic=QUEUE",
	server:       "sql:",
	parse:        parseSQL,
	open:         openSQL,
	makeQueue:    makeSQLQueue,
}

// parseSQL reads the URL of a queue. "sql:" alone is a queue in the demo's
// database.
func parseSQL(raw string) (label string, clean func(error) error, err error) {
	if strings.TrimPrefix(raw, "sql:") == "" {
		return "a queue table", func(err error) error { return err }, nil
	}
	q, err := sqlbroker.ParseURL(raw)
	if err != nil {
		return "", nil, err
	}
	db, err := database.Parse(q.Database)
	if err != nil {
		return "", nil, err
	}
	return fmt.Sprintf("queue %q of %s", q.Source.Queue, db), db.Clean, nil
}

// openSQL opens a source with its own pool, so that extending a lease doesn't
// wait for a connection that a handler uses.
func openSQL(ctx context.Context, rawURL, via string) (broker.Source, error) {
	q, err := sqlbroker.ParseURL(rawURL)
	if err != nil {
		return nil, err
	}
	db, err := database.Parse(q.Database)
	if err != nil {
		return nil, err
	}
	if via != "" {
		if err := db.Through(via); err != nil {
			return nil, err
		}
	}
	pool := db.Open(nil)
	b, err := sqlbroker.New(pool, q.Dialect, q.Config)
	if err == nil {
		var s *sqlbroker.Source
		s, err = sqlbroker.NewSource(ctx, b, q.Source)
		if err == nil {
			return &sqlSource{s, pool}, nil
		}
	}
	return nil, errors.Join(db.Clean(err), pool.Close())
}

// A sqlSource also closes its pool.
type sqlSource struct {
	*sqlbroker.Source
	pool *sql.DB
}

func (s *sqlSource) Close(ctx context.Context) error {
	defer s.pool.Close()
	return s.Source.Close(ctx)
}

func makeSQLQueue(_ context.Context, _ *brokerurl.URL, run Run) (*Queue, error) {
	if run.DatabaseURL == "" {
		return nil, errors.New("sql: without a database URL is only for yekbar demo; it is a queue in the demo's database")
	}
	dialect := run.Database.Dialect
	config := sqlbroker.Config{Schema: run.Names.Schema, Prefix: run.Names.Prefix}
	b, err := sqlbroker.New(run.DB, dialect, config)
	if err != nil {
		return nil, err
	}
	publisher, err := sqlbroker.NewPublisher(b, sqlbroker.PublisherConfig{MaxSize: run.MaxSize})
	if err != nil {
		return nil, err
	}
	names := []string{"prefix", run.Names.Prefix}
	if dialect == schema.PostgreSQL {
		names = []string{"schema", run.Names.Schema}
	}
	options := append([]string{"topic", run.Name, "lease", run.Lease.String()}, names...)
	table := run.Names.Table(dialect, schema.QueueMessages)
	insert := sqltext.Statement(dialect, run.Names, `INSERT INTO {queue_messages}
		(queue, ordering_key, event_id, event_source, event_type, event_subject, headers, payload) VALUES (?, ?, ?, ?, ?, ?, ?, ?)`)
	count := "SELECT COUNT(*) FROM " + table + " WHERE queue = '" + run.Name + "'"
	return &Queue{
		Topic: run.Name, Publisher: publisher, InDatabase: true,
		PublisherURL: withOptions("sql:"+run.DatabaseURL, names...),
		Source: func(int, []string) (string, string) {
			return withOptions("sql:"+run.DatabaseURL, options...), ""
		},
		Backlog: func(ctx context.Context) (Backlog, error) {
			// Acknowledged messages are deleted from the table.
			var n uint64
			err := run.DB.QueryRowContext(ctx, count).Scan(&n)
			return Backlog{Waiting: n, Whole: true}, err
		},
		PublishUndecodable: func(ctx context.Context, text []byte) error {
			args := append([]any{run.Name}, "", "", "", "", "", "no headers", text)
			_, err := run.DB.ExecContext(ctx, insert, args...)
			return err
		},
	}, nil
}
