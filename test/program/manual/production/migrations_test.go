package production_test

import (
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The tests of package commands give the printed files to goose itself.
func TestMigrations(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/migrations.md")
	database := servers.PostgreSQL(t)
	page.UseDatabase(database)

	page.Run("yekbar migrate")
	page.Must("yekbar migrate")
	page.Run("mkdir")
	page.Run("yekbar migrate --database postgres:// --print --goose")
	page.Must("yekbar migrate --database postgres:// --print > migrations/V7__yekbar.sql")

	page.Must(`psql "$DATABASE_URL" -c "DROP SCHEMA yekbar CASCADE"`)
	page.Must(`psql "$DATABASE_URL" -v ON_ERROR_STOP=1 --single-transaction -f migrations/V7__yekbar.sql`)
	pool := must.Get(pgxstore.Open(t.Context(), database))
	defer pool.Close()
	must.Succeed(t, pgxstore.New(pool, pgxstore.Config{}).Check(t.Context()))

	page.Must("yekbar migrate --to 11 --force")
	page.Run("psql")
	page.Run("yekbar migrate --database postgres:// --print --goose --from")
	page.Must(`yekbar migrate --print --from 11 | psql "$DATABASE_URL" -v ON_ERROR_STOP=1 --single-transaction -f -`)
	must.Succeed(t, pgxstore.New(pool, pgxstore.Config{}).Check(t.Context()))

	store := pgxstore.New(pool, pgxstore.Config{Schema: "inventory_inbox"})
	page.Must("YEKBAR_SCHEMA=inventory_inbox yekbar migrate")
	must.Succeed(t, store.Check(t.Context()))
}
