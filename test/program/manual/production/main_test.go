// Package production_test follows the pages that take a service to production.
package production_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestMain(m *testing.M) { os.Exit(servers.Main(m)) }

const (
	twoTeas     = `{"sku": "tea", "units": 2}`
	teaInStock  = `SELECT units FROM stock WHERE sku = 'tea'`
	countClaims = `SELECT count(*) FROM yekbar.processed_messages`
)

// Order is the JSON payload of a message.
type Order struct {
	SKU   string `json:"sku"`
	Units int    `json:"units"`
}

// takeStock is the handler. If it returns nil, Yekbar commits tx.
func takeStock(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, o Order) error {
	tag, err := tx.Exec(ctx, `UPDATE stock SET units = units - $1 WHERE sku = $2`, o.Units, o.SKU)
	if err != nil {
		return fmt.Errorf("take stock: %w", err)
	}
	if tag.RowsAffected() == 0 {
		return fmt.Errorf("take stock: no product %q", o.SKU)
	}
	return nil
}

// startQuickstart runs the quickstart's consumer, and waits until it has applied order-1.
func startQuickstart(shop *manual.Shop) (stop func()) {
	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock))
	stop = shop.Start(app)
	shop.Send("order-1", twoTeas)
	shop.AwaitNumber(teaInStock, 98)
	return stop
}

// launch starts the program in a folder. It listens on a free port, which the page calls 8080.
func launch(t *testing.T, page *manual.Page, folder string) *manual.Program {
	program := servers.Build(t, folder)
	address := fmt.Sprint("127.0.0.1:", must.Get(servers.FreePort()))
	page.Setenv("LISTEN", address)
	page.Replace("127.0.0.1:8080", address)
	page.AddToPath(program)
	return page.Launch(filepath.Base(program))
}

// awaitCommand repeats a command that the page doesn't show, until it succeeds.
func awaitCommand(t *testing.T, page *manual.Page, command string) {
	t.Helper()
	await.Success(t, func() error {
		if printed, err := page.Try(command); err != nil {
			return fmt.Errorf("%s: %w\n%s", command, err, printed)
		}
		return nil
	})
}

// readFile reads a file, whose name begins at the top of the repository.
func readFile(t *testing.T, name string) string {
	return string(must.Get(os.ReadFile(filepath.Join(servers.Repository(t), name))))
}
