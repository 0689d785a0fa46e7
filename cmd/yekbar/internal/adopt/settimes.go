package adopt

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/store/schema"
)

// SetTimes returns a function for Config.SetTimes. It sets processed_at to the
// time at which the old consumer processed the message. A time in the
// database's future is ignored: the claim keeps the time of the import.
func SetTimes(dialect schema.Dialect, names schema.Names) func(context.Context, *sql.Tx, string, []TimedClaim) error {
	least, when := "LEAST", " WHEN ? THEN ?"
	switch dialect {
	case schema.SQLite:
		least = "MIN"
	case schema.PostgreSQL:
		when += "::timestamptz"
	}
	return func(ctx context.Context, tx *sql.Tx, consumer string, claims []TimedClaim) error {
		var times, ids []any
		for _, c := range claims {
			times, ids = append(times, c.MessageID, sqltext.Time(dialect, c.At)), append(ids, c.MessageID)
		}
		_, err := tx.ExecContext(ctx, sqltext.Statement(dialect, names, `UPDATE {processed_messages}
			SET processed_at = `+least+`(processed_at, CASE message_id`+strings.Repeat(when, len(claims))+` END)
			WHERE consumer_name = ? AND message_id IN (`+sqltext.Marks(len(claims))+`)`), slices.Concat(times, []any{consumer}, ids)...)
		if err != nil {
			return fmt.Errorf("set the times of the claims: %w", err)
		}
		return nil
	}
}
