package pgxstore

import (
	"context"

	"github.com/yekbar-go/yekbar/internal/storage/sqlscan"
)

// isOwnSetting reports whether sql is one of the session's statements that call set_config.
// Each puts the old value back.
func (s *statements) isOwnSetting(sql string) bool {
	switch sql {
	case s.claim, s.claimParked, s.planEffect, s.raiseVersions, restoreLockTimeout, sqlscan.LoginRole, sqlscan.RoleBack:
		return true
	}
	return false
}

// ownRole lets the session's statements run without the role that the handler has set.
// Call back after them. If a statement here fails, the transaction can't commit.
func (se *session) ownRole(ctx context.Context) (back func()) {
	if tx := storeTx(se.tx); tx == nil || !tx.mayHaveRole.Load() || tx.isReading() {
		return func() {}
	}
	var role string
	if se.tx.QueryRow(ctx, sqlscan.LoginRole, se.s.names.SchemaName()).Scan(&role, nil) != nil {
		return func() {}
	}
	return func() {
		// The server checks rights when it prepares a statement, so this one can't be queued.
		// It is sent even if ctx has ended: the handler must not go on with the other role.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
		defer cancel()
		_, _ = se.tx.Exec(ctx, sqlscan.RoleBack, role)
	}
}

// isReading reports whether the handler has open rows. Statements can then only be queued.
func (tx *handlerTx) isReading() bool {
	if tx.lock() != nil {
		return false
	}
	defer tx.mu.Unlock()
	return tx.conn.PgConn().IsBusy()
}
