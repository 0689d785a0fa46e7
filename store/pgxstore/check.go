package pgxstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/txsetting"
)

// Check implements storage.Backend. Calls at the same moment share one check.
func (s *backend) Check(ctx context.Context) error {
	if err := s.poolerCheck.do(ctx, s.checkPooler); err != nil {
		return err
	}
	return s.common.Check(ctx)
}

func environment(problem string) error {
	return fmt.Errorf("%w: pgxstore: %s", yekbar.ErrEnvironment, problem)
}

// checkPooler notices a pooler in front of the server. It returns an error if the pool uses
// prepared statements, and the pooler loses them. With transaction pooling, a
// statement that was prepared on one server connection can be missing on the
// next, or exist there already.
func (s *backend) checkPooler(ctx context.Context) error {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return connectError(ctx, err)
	}
	defer conn.Release()
	if err := s.checkDateStyle(conn); err != nil {
		return err
	}

	first, err := serverProcess(ctx, conn)
	if err != nil && !errors.Is(classify(err), yekbar.ErrUnavailable) && ctx.Err() == nil {
		return nil // no PostgreSQL lacks this function; the other checks name the server
	} else if err != nil {
		return statementError(ctx, "check for a pooler", err)
	}
	if first == int64(conn.Conn().PgConn().PID()) {
		return nil // there is no pooler
	}
	s.waits.behindPooler.Store(true)
	if s.mode != pgx.QueryExecModeCacheStatement {
		return nil
	}
	// With session pooling, no two clients have the same server connection.
	second, ok, err := s.secondBackend(ctx)
	if err != nil || !ok || second != first {
		return err
	}
	names, err := s.serverPreparedNames(ctx, conn)
	if err != nil {
		return statementError(ctx, "check for a pooler", err)
	}
	if slices.Contains(names, probeName) {
		return environment("this pool uses prepared statements, and the pooler in front of the server does not keep them: " + poolerAdvice)
	}
	return nil
}

// checkDateStyle refuses a session whose times pgx can't read. In two query modes it gets them as text.
func (s *backend) checkDateStyle(conn *pgxpool.Conn) error {
	getsText := s.mode == pgx.QueryExecModeExec || s.mode == pgx.QueryExecModeSimpleProtocol
	style := conn.Conn().PgConn().ParameterStatus("DateStyle")
	if !getsText || style == "" || strings.HasPrefix(style, "ISO") {
		return nil
	}
	return environment(fmt.Sprintf("DateStyle is %q, and in this query mode pgx can't read such times: set DateStyle=ISO in the connection string", style))
}

// queryUnprepared returns the values of a query with one column, and prepares nothing. It doesn't use
// pgx's mode for that, which refuses sessions with another encoding or another way to quote.
func queryUnprepared(ctx context.Context, conn *pgxpool.Conn, query string) ([]string, error) {
	results, err := conn.Conn().PgConn().Exec(ctx, query).ReadAll()
	if err != nil {
		return nil, err
	}

	var values []string
	for _, row := range results[0].Rows {
		values = append(values, string(row[0]))
	}
	return values, nil
}

func serverProcess(ctx context.Context, conn *pgxpool.Conn) (pid int64, err error) {
	values, err := queryUnprepared(ctx, conn, "SELECT pg_backend_pid()")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(values[0], 10, 64)
}

// secondBackend returns the backend of another connection. ok is false if none is
// free within a second.
func (s *backend) secondBackend(ctx context.Context) (pid int64, ok bool, err error) {
	if s.pool.Config().MaxConns < 2 {
		return 0, false, nil
	}
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := s.pool.Acquire(short)
	if err != nil {
		if ctx.Err() == nil && short.Err() != nil {
			return 0, false, nil // all are in use
		}
		return 0, false, connectError(ctx, err)
	}
	defer conn.Release()
	pid, err = serverProcess(ctx, conn)
	return pid, err == nil, statementError(ctx, "check for a pooler", err)
}

const probeName = "yekbar_probe"

// serverPreparedNames prepares a statement, and returns the names of all prepared
// statements of the server connection. It does so in one transaction, which stays
// on one server connection.
func (s *backend) serverPreparedNames(ctx context.Context, conn *pgxpool.Conn) (names []string, err error) {
	limit := txsetting.LimitIdleSQL(fmt.Sprintf("'%d'", txsetting.OwnIdleLimit.Milliseconds()))
	tx, err := conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN; SELECT " + limit})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, tx.Rollback(ctx)) }()
	if _, err := tx.Prepare(ctx, probeName, "SELECT 1"); err != nil {
		return nil, err
	}
	if names, err = queryUnprepared(ctx, conn, "SELECT name FROM pg_prepared_statements"); err != nil {
		return nil, err
	}
	return names, conn.Conn().Deallocate(ctx, probeName)
}
