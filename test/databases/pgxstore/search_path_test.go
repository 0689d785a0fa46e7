package pgxstore_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Roles belong to the whole server, so NAME stands for "yekbar", as a role and as the schema.
func TestARoleWhoseTablesYekbarsSchemaHidesIsRefused(t *testing.T) {
	t.Parallel()
	const (
		orders  = "CREATE TABLE public.orders (); ALTER TABLE public.orders OWNER TO NAME;"
		results = "CREATE TABLE public.results ();" // Yekbar has a table of this name
	)
	for name, c := range map[string]struct{ setup, want string }{
		"after the first start":    {orders, "can hide a table such as public.orders"},
		"after the second start":   {orders + "CREATE TABLE NAME.orders ()", " hide public.orders"},
		"behind a table of Yekbar": {results + "GRANT ALL ON results TO NAME", " hide public.results"},
		"by a deliberate path":     {orders + "CREATE TABLE NAME.orders (); ALTER ROLE NAME SET search_path = NAME, public", " hide public.orders"},
		"a relay's role":           {results + "GRANT SELECT ON results TO NAME", ""},
		"all tables in one schema": {"CREATE TABLE NAME.orders (); ALTER TABLE NAME.orders OWNER TO NAME", ""},
		"a path without $user":     {orders + "ALTER ROLE NAME SET search_path = public", ""},
		"a harmless path":          {orders + "ALTER ROLE NAME SET search_path = NAME, public", ""},
		"an empty path":            {orders + "ALTER ROLE NAME SET search_path = ''", ""},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			role, database := servers.UniqueName("yekbar_"), servers.PostgreSQL(t)
			admin, err := pgxstore.Open(t.Context(), database)
			check(err)
			defer admin.Close()
			run := func(text string) {
				_, err := admin.Exec(t.Context(), strings.ReplaceAll(text, "NAME", role))
				check(err)
			}
			check(pgxstore.New(admin, pgxstore.Config{Schema: role}).Migrate(t.Context()))
			run("CREATE ROLE NAME LOGIN PASSWORD 'NAME'; GRANT ALL ON SCHEMA NAME, public TO NAME; GRANT ALL ON ALL TABLES IN SCHEMA NAME TO NAME;" + c.setup)
			defer run("DROP OWNED BY NAME; DROP ROLE NAME")
			asRole, err := url.Parse(database)
			check(err)
			asRole.User = url.UserPassword(role, role)

			// Each start has a new session, and so the role's present path.
			start := func(address string) error {
				pool, err := pgxstore.Open(t.Context(), address)
				check(err)
				defer pool.Close()
				return pgxstore.New(pool, pgxstore.Config{Schema: role}).Check(t.Context())
			}
			check(start(database)) // another role

			refusal := start(asRole.String())
			if c.want == "" {
				check(refusal)
				return
			}
			if !errors.Is(refusal, yekbar.ErrEnvironment) || !strings.Contains(refusal.Error(), c.want) {
				t.Fatalf("got %v, want a refusal with %q", refusal, c.want)
			}

			_, cure, _ := strings.Cut(refusal.Error(), "ALTER")
			run("ALTER" + cure)
			check(start(asRole.String()))
		})
	}
}
