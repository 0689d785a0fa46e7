package production_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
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
	page.Run("yekbar migrate")
	page.Run("mkdir")
	page.Run("yekbar migrate --database postgres:// --print --goose")
	page.Run("yekbar migrate --database postgres:// --print >")

	page.Must(`psql "$DATABASE_URL" -c "DROP SCHEMA yekbar CASCADE"`)
	page.Must(`psql "$DATABASE_URL" -v ON_ERROR_STOP=1 --single-transaction -f migrations/V7__yekbar.sql`)
	pool := must.Get(pgxstore.Open(t.Context(), database))
	defer pool.Close()
	must.Succeed(t, pgxstore.New(pool, pgxstore.Config{}).Check(t.Context()))

	page.Must("yekbar migrate --to 11 --force")
	page.Run("psql")
	page.Run("yekbar migrate --database postgres:// --print --goose --from")
	page.Run("psql")
	page.Must(`yekbar migrate --print --from 11 | psql "$DATABASE_URL" -v ON_ERROR_STOP=1 --single-transaction -f -`)
	must.Succeed(t, pgxstore.New(pool, pgxstore.Config{}).Check(t.Context()))

	wantRefusalWithoutTables(t, page)
	page.UseDatabase(database)

	store := pgxstore.New(pool, pgxstore.Config{Schema: "inventory_inbox"})
	page.Run("export YEKBAR_SCHEMA")
	page.Run("yekbar migrate")
	must.Succeed(t, store.Check(t.Context()))
}

func wantRefusalWithoutTables(t *testing.T, page *manual.Page) {
	t.Helper()
	shop := manual.NewShop(t, page)
	shop.Exec(`DROP SCHEMA yekbar CASCADE`)
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock))

	err := app.Run(t.Context())
	if !errors.Is(err, yekbar.ErrSchema) {
		t.Fatalf("Run returned %v, want ErrSchema", err)
	}
	var refusal strings.Builder
	fmt.Fprint(&refusal, err)
	page.Shows("tables are missing", &refusal)
}
