package adopt

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/yekbar-go/yekbar/internal/dbadmin"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// SetTimes returns a function for Config.SetTimes. It sets processed_at to the
// time at which the old consumer processed the message. A time in the
// database's future is ignored: the claim keeps the time of the import.
func SetTimes(d sqlstore.Dialect, names schema.Names) func(context.Context, *sql.Tx, string, []TimedClaim) error {
	dialect := schema.Dialect(d.String())
	table := names.Table(dialect, schema.ProcessedMessages)
	least := "LEAST"
	if dialect == schema.SQLite {
		least = "MIN"
	}
	return func(ctx context.Context, tx *sql.Tx, consumer string, claims []TimedClaim) error {
		var args []any
		parameter := func(arg any, postgresType string) string {
			args = append(args, arg)
			if dialect == schema.PostgreSQL {
				return fmt.Sprintf("$%d::%s", len(args), postgresType)
			}
			return "?"
		}
		var times, ids []string
		for _, c := range claims {
			times = append(times, fmt.Sprintf("WHEN %s THEN %s", parameter(c.MessageID, "text"), parameter(dbadmin.TimeText(dialect, c.At), "timestamptz")))
		}
		name := parameter(consumer, "text")
		for _, c := range claims {
			ids = append(ids, parameter(c.MessageID, "text"))
		}
		_, err := tx.ExecContext(ctx, `UPDATE `+table+`
			SET processed_at = `+least+`(processed_at, CASE message_id `+strings.Join(times, " ")+` END)
			WHERE consumer_name = `+name+` AND message_id IN (`+strings.Join(ids, ", ")+`)`, args...)
		if err != nil {
			return fmt.Errorf("set the times of the claims: %w", err)
		}
		return nil
	}
}
