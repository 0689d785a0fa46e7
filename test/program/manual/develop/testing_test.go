package develop_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/yekbartest"
)

// A project is the reader's folder, with the program of the quickstart.
type project struct {
	*manual.Page
	t *testing.T
}

func newProject(t *testing.T, page string) project {
	servers.Slot(t)
	p := project{manual.Open(t, page), t}
	p.Setenv("GOWORK", "off")
	p.Setenv("CLONE", servers.Repository(t))
	p.Setenv("YEKBAR_TEST_POSTGRES", servers.PostgreSQL(t))

	p.Must(`cp "$CLONE/examples/inventory/main.go" . && go mod init inventory`)
	p.PinPgx()
	for _, module := range []string{"", "/store/pgxstore", "/broker/natsbroker"} {
		p.Must(`go mod edit -replace github.com/yekbar-go/yekbar` + module + `="$CLONE"` + module)
	}
	return p
}

// saveShown copies files of testdata into the project. The page must show each of them in full.
func (p project) saveShown(names ...string) {
	for _, name := range names {
		p.write(name, p.Block("go", testdata(name)))
	}
}

func (p project) write(name, text string) {
	must.Succeed(p.t, os.WriteFile(filepath.Join(p.Dir, name), []byte(text), 0o600))
}

func testdata(name string) string { return string(must.Get(os.ReadFile("testdata/" + name))) }

func TestTesting(t *testing.T) {
	t.Parallel()
	p := newProject(t, "docs/develop/testing.md")
	p.saveShown("inventory.go", "database_test.go", "inventory_test.go")
	p.write("main.go", p.Must(`sed -e 's/app.Consume(.*/addInventory(app, source)/' -e '/yekbar.worker"/d' main.go`))
	p.Run("go mod tidy")
	p.Run("go test -v")
}

func TestTestingEffects(t *testing.T) {
	t.Parallel()
	p := newProject(t, "docs/develop/testing-effects.md")
	p.write("database_test.go", testdata("database_test.go"))
	p.saveShown("billing.go", "billing_test.go", "charge_test.go")
	p.Run("go mod tidy")
	p.Run("go test")
}

func TestReset(t *testing.T) {
	t.Parallel()
	pool := must.Get(pgxstore.Open(t.Context(), servers.PostgreSQL(t)))
	defer pool.Close()
	store := pgxstore.New(pool, pgxstore.Config{})

	for range 2 {
		yekbartest.Reset(t, store)
		wantAppliedOnce(t, store)
	}
}
