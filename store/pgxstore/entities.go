package pgxstore

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/entitysql"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// RaiseVersions implements storage.Session, in one round trip.
func (se *session) RaiseVersions(ctx context.Context, consumer string, es []yekbar.StoredEntity, wait time.Duration) (stored []yekbar.Entity, err error) {
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	rows, err := se.tx.Query(ctx, se.s.sql.raiseVersions, entitysql.RaiseVersionsArgs(consumer, es, wait)...)
	if err == nil {
		stored, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (e yekbar.Entity, err error) {
			var raisedBy string
			err = row.Scan(&e.Name, &e.Version, &e.IsTime, &raisedBy)
			if i := slices.IndexFunc(es, func(asked yekbar.StoredEntity) bool { return asked.Name == e.Name }); i >= 0 {
				es[i].MessageID = raisedBy
			}
			return e, err
		})
	}
	if waitedTooLong(ctx, err) {
		return nil, mark(yekbar.ErrInFlight, err)
	}
	return stored, statementError(ctx, "raise the versions of entities", err)
}

// Record implements storage.Session. In a handler's transaction the statement travels
// with COMMIT.
func (se *session) Record(ctx context.Context, e yekbar.AuditEntry) error {
	restoreRole := se.ownRole(ctx)
	defer restoreRole()

	text := `INSERT INTO ` + se.s.names.Table(schema.PostgreSQL, schema.AuditLog) + ` (actor, reason, action, consumer_name, message_id)
VALUES ($1, $2, $3, $4, $5)`
	err := queue(ctx, se.tx, text, sqlvalue.EncodeText(e.By.Name), sqlvalue.EncodeText(e.By.Reason), e.Action, e.Consumer, e.MessageID)
	return statementError(ctx, "write to the audit log", err)
}
