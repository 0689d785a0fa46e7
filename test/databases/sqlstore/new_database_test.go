package sqlstore_test

import (
	"os"
	"testing"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A user's test passes the line of make services as it is, and names its dialect once.
func TestATestsDatabaseComesFromTheURLOfMakeServices(t *testing.T) {
	t.Parallel()
	for _, server := range []struct {
		kind    servers.Kind
		url     func(testing.TB) string
		driver  string
		dialect sqlstore.Dialect
	}{
		{servers.KindPostgreSQL, servers.PostgreSQL, "pgx", sqlstore.PostgreSQL},
		{servers.KindPgBouncer, servers.PgBouncer, "pgx", sqlstore.PostgreSQL},
		{servers.KindMariaDB, servers.MariaDB, "mysql", sqlstore.MariaDB},
		{servers.KindMySQL, servers.MySQL, "mysql", sqlstore.MySQL},
	} {
		t.Run(string(server.kind), func(t *testing.T) {
			t.Parallel()
			url := os.Getenv(server.kind.Variable())
			if url == "" {
				url = server.url(t)
			}

			// After the test, Database reports it if it can't drop the database.
			db := must.Get(sqlstore.Open(server.driver, yekbartest.Database(t, server.driver, url)))
			t.Cleanup(func() { db.Close() })
			store := sqlstore.New(db, server.dialect, sqlstore.Config{})
			if store.Check(t.Context()) == nil {
				t.Fatal("the new database already has Yekbar's tables")
			}
			must.Succeed(t, store.Migrate(t.Context()))
			must.Succeed(t, store.Check(t.Context()))

			queues := must.Get(sqlbroker.New(db, server.dialect, sqlbroker.Config{}))
			source := must.Get(sqlbroker.NewSource(t.Context(), queues, sqlbroker.SourceConfig{Queue: "orders"}))
			must.Succeed(t, source.Close(t.Context()))
		})
	}
}
