package sqlstore_test

import (
	"context"
	"database/sql"
	"net"
	"strconv"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

// The cost of a message on MariaDB is its round trips: one for BEGIN and the
// claim, those of the handler, and one for COMMIT.
func TestMariaDBRoundTrips(t *testing.T) {
	t.Parallel()
	drivers.MariaDBAndMySQL(t, func(t *testing.T, d drivers.Driver) {
		for _, c := range []struct {
			name        string
			interpolate bool
			level       sql.IsolationLevel
			batch       int
			want        int64
			onMySQL     int64
		}{
			{"one statement", true, sql.LevelDefault, 1, 3, 7},
			{"one statement, at the server's own isolation", true, sql.LevelRepeatableRead, 1, 3, 7},
			{"one statement that the driver prepares", false, sql.LevelDefault, 1, 4, 8},
			{"a hundred messages, one statement", true, sql.LevelDefault, 100, 4, 8},
		} {
			t.Run(c.name, func(t *testing.T) {
				cfg, err := servers.MariaDBConfig(d.URL(t))
				if err != nil {
					t.Fatal(err)
				}
				var counter trips.Counter
				cfg.InterpolateParams = c.interpolate
				cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, address)
					if err != nil {
						return nil, err
					}
					return counter.Conn(conn), nil
				}
				connector, err := mysql.NewConnector(cfg)
				if err != nil {
					t.Fatal(err)
				}
				db := sql.OpenDB(sqlstore.Guard(connector))
				defer db.Close()
				db.SetMaxOpenConns(1)
				store := sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{Isolation: c.level})
				if err := store.Migrate(t.Context()); err != nil {
					t.Fatal(err)
				}
				for _, text := range []string{"CREATE TABLE stock (sku VARCHAR(9) PRIMARY KEY, units INT)", "INSERT INTO stock VALUES ('tea', 0)"} {
					if _, err := db.ExecContext(t.Context(), text); err != nil {
						t.Fatal(err)
					}
				}
				consumer, err := yekbar.NewBatchConsumer("shop", store, func(ctx context.Context, tx *sql.Tx, ms []*yekbar.Message) error {
					_, err := tx.ExecContext(ctx, "UPDATE stock SET units = units - ? WHERE sku = ?", len(ms), "tea")
					return err
				}, yekbar.Config{})
				if err != nil {
					t.Fatal(err)
				}
				process := func(first int) int64 {
					ms := make([]*yekbar.Message, c.batch)
					for i := range ms {
						ms[i] = &yekbar.Message{ID: "m-" + strconv.Itoa(first+i)}
					}
					before := counter.Count()
					for _, r := range consumer.ProcessBatch(t.Context(), ms) {
						if r.Err != nil || r.Outcome != yekbar.Applied {
							t.Fatalf("%v, %v", r.Outcome, r.Err)
						}
					}
					return counter.Count() - before
				}
				if drivers.IsMySQL(t, db) {
					c.want = c.onMySQL
				}
				process(0) // the first message also checks the tables

				// Once a second, a transaction reads the catalog again.
				if got := min(process(c.batch), process(2*c.batch), process(3*c.batch)); got != c.want {
					t.Errorf("%d round trips, want %d", got, c.want)
				}
			})
		}
	})
}
