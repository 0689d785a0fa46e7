package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// This file keeps a handler's state away from the other messages of its transaction, and
// from Yekbar's own statements.

// keepApart begins to follow the handlers' statements, if the claims ask for that.
func (t *transaction) keepApart(fresh []int) (err error) {
	t.sharing, err = t.store.catalogs.Sharing(t.store.dialect, t.claims, fresh, t.readCatalog)
	if t.guard != nil {
		t.guard.sharing = t.sharing
	}
	if yield := t.claims[0].Yield; yield > 0 && t.store.dialect == PostgreSQL {
		t.yieldAt = time.Now().Add(yield)
	}
	return err
}

// readCatalog returns the only value of a query of sqlscan.Catalogs.
func (t *transaction) readCatalog(query string) (value string, err error) {
	if err := t.tx.QueryRowContext(private(t.ctx), query).Scan(&value); err != nil {
		return "", t.store.ownError(t, "", fmt.Errorf("read the catalog: %w", err))
	}
	return value, nil
}

// checkInTime fails if the handlers have run for Claim.Yield. Then a savepoint or a function
// may have hidden the error of that limit.
func (t *transaction) checkInTime() error {
	if t.yieldAt.IsZero() || time.Now().Before(t.yieldAt) {
		return nil
	}
	return fmt.Errorf("%w: sqlstore: the batch took so long that it may have hidden a lock timeout", yekbar.ErrTransient)
}

// checkApart returns a *yekbar.SharingError if the database shows state that passes from
// one message to the next. Call it after closeTx, which closes the handlers' rows.
func (t *transaction) checkApart() error {
	if t.sharing == nil {
		return nil
	}
	var q querier = t.conn
	if t.guard == nil {
		q = t.tx
	}
	query, args, what := sqlscan.LastingSQLite, []any(nil), ""
	if t.store.dialect == PostgreSQL {
		query, args = sqlscan.LastingPostgreSQL, []any{t.sharing.Tables()}
	}
	switch err := q.QueryRowContext(private(t.ctx), query, args...).Scan(&what); {
	case err == nil:
		return t.sharing.Found(what)
	case !errors.Is(err, sql.ErrNoRows):
		return fmt.Errorf("sqlstore: the check of the batch: %w", t.explain(err, t.store.classify(t, err)))
	}
	return nil
}

// ownRole lets the session's statements run without the role that the handler has set.
// Call back after them. If a statement here fails, the transaction can't commit.
func (s *txSession) ownRole(ctx context.Context) (back func()) {
	t := s.store.transactionOf(s.tx)
	if t == nil || t.guard == nil || !t.guard.mayHaveRole.Load() {
		return func() {}
	}
	var role string
	if s.tx.QueryRowContext(private(ctx), sqlscan.LoginRole, s.store.names.SchemaName()).Scan(&role, new(string)) != nil {
		return func() {}
	}
	return func() {
		// It is sent even if ctx has ended: the handler must not go on with the other role.
		if _, err := s.tx.ExecContext(private(t.ctx), sqlscan.RoleBack, role); err != nil {
			_ = s.failed("give the handler its role back", "", err)
		}
	}
}
