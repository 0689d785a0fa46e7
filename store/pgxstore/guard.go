package pgxstore

import (
	"context"
	"errors"
	"reflect"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
)

// Open is pgxpool.New with [Guard].
func Open(ctx context.Context, connString string) (*pgxpool.Pool, error) {
	c, err := pgxpool.ParseConfig(connString)
	if err != nil {
		return nil, err
	}
	Guard(c)
	return pgxpool.NewWithConfig(ctx, c)
}

// Guard makes the pools of c notice a handler that uses them instead of its transaction:
// see yekbar.Config.RefuseOutside. Call it after you have set PrepareConn or
// BeforeAcquire. These keep working.
func Guard(c *pgxpool.Config) {
	c.PrepareConn = poolGuard{c.PrepareConn, c.BeforeAcquire}.prepareConn //nolint:staticcheck // SA1019: pgx ignores BeforeAcquire if there is a PrepareConn
}

type poolGuard struct {
	prepare       func(context.Context, *pgx.Conn) (bool, error)
	beforeAcquire func(context.Context, *pgx.Conn) bool
}

func (g poolGuard) prepareConn(ctx context.Context, conn *pgx.Conn) (keep bool, err error) {
	if err := yekbar.CheckOutside(ctx); err != nil {
		return true, err
	}
	if g.prepare != nil {
		return g.prepare(ctx, conn)
	}
	return g.beforeAcquire == nil || g.beforeAcquire(ctx, conn), nil
}

// PoolGuarded implements yekbar.PoolGuard.
func (s *Store) PoolGuarded() error {
	code := func(f any) uintptr { return reflect.ValueOf(f).Pointer() } // functions can't be compared
	if s.pool.Pool == nil || code(s.pool.Config().PrepareConn) != code(poolGuard{}.prepareConn) {
		return errors.New("pgxstore: the pool has no guard: make it with pgxstore.Open, or call pgxstore.Guard as the last change to its configuration")
	}
	return nil
}

// An ownPool is the pool for the store's own statements, which pass the guard.
type ownPool struct{ *pgxpool.Pool }

func (p ownPool) Acquire(ctx context.Context) (*pgxpool.Conn, error) {
	return p.Pool.Acquire(yekbar.Outside(ctx))
}

func (p ownPool) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	return p.Pool.Exec(yekbar.Outside(ctx), sql, args...)
}

func (p ownPool) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	return p.Pool.Query(yekbar.Outside(ctx), sql, args...)
}
