package sqlstore_test

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// An earlier release that was built from a clone with CRLF has sent its SQL with CRLF. The database
// keeps these line ends in its functions, views and tables.
func TestTablesThatWereMadeWithCRLFAreUsable(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql", "modernc"}, func(t *testing.T, d drivers.Driver) {
		ctx, dialect := t.Context(), d.Dialect
		db := d.Open(t, d.DSN(t), true)
		conn := must.Get(db.Conn(ctx))
		for _, statement := range slices.Concat(
			must.Get(schema.Statements(dialect, schema.Names{}, 0, schema.Version)),
			must.Get(schema.OutboxStatements(dialect, schema.Names{})),
		) {
			_, err := conn.ExecContext(ctx, strings.ReplaceAll(statement, "\n", "\r\n"))
			must.Succeed(t, err)
		}
		must.Succeed(t, conn.Close())

		store := sqlstore.New(db, d.Dialect, sqlstore.Config{})
		must.Succeed(t, store.Migrate(ctx), store.InstallOutboxSQL(ctx))
		doNothing := func(context.Context, *sql.Tx, *yekbar.Message) error { return nil }
		consumer := must.Get(yekbar.NewConsumer("inventory", store, doNothing, yekbar.Config{}))
		for _, want := range []yekbar.Outcome{yekbar.Applied, yekbar.Duplicate} {
			if got, err := consumer.Process(ctx, &yekbar.Message{ID: "1"}); err != nil || got.Outcome != want {
				t.Errorf("the message is %v, with the error %v; want %v", got.Outcome, err, want)
			}
		}

		for _, f := range doctor.Examine(ctx, doctor.Patient{Store: store}) {
			isAboutTables := slices.Contains([]string{"schema", "tables", "indexes", "functions", "objects", "outbox"}, f.Check)
			if isAboutTables && f.Level != doctor.OK {
				t.Errorf("doctor has found %+v", f)
			}
		}
	})
}
