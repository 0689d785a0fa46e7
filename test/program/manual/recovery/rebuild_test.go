package recovery_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A Booking is a deposit, or with negative cents a withdrawal.
type Booking struct {
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
}

func addToReport(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, b Booking) error {
	_, err := tx.Exec(ctx, `INSERT INTO report_2 AS r (account, balance, lowest)
		VALUES ($1, $2, least(0, $2::bigint))
		ON CONFLICT (account) DO UPDATE
		SET balance = r.balance + $2, lowest = least(r.lowest, r.balance + $2)`, b.Account, b.Cents)
	return err
}

func rebuildInOrder(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
	history := service.OpenSource(ctx, app, natsbroker.OpenSource,
		brokerURL+"/ORDERS/reports-2?ensure=true&single_active=true")
	config := yekbar.Config{
		OrderingKey: yekbar.FromJSON("account"),
		Retention:   yekbar.KeepForever, // as long as the broker keeps messages
	}
	app.Consume("reports-2", history, yekbar.JSON(addToReport), config, worker.Config{Order: worker.ByKey})
}

// addDepositsTwice is the handler with the bug. It leaves the lowest balance at 0, which is right here.
func addDepositsTwice(ctx context.Context, tx pgx.Tx, _ *yekbar.Message, b Booking) error {
	_, err := tx.Exec(ctx, `INSERT INTO report AS r VALUES ($1, $2, 0)
		ON CONFLICT (account) DO UPDATE SET balance = r.balance + $2`, b.Account, max(b.Cents, 2*b.Cents))
	return err
}

const (
	reportedAccounts = 100
	rightReports     = `SELECT count(*) FROM report_2 WHERE balance = 100 AND lowest = 0`
)

// followRebuild follows the page until the new consumer has caught up. Each account has a deposit of
// 500 cents, and then a withdrawal of 400.
func followRebuild(t *testing.T, rebuild func(context.Context, *service.Service[pgx.Tx], string)) (*manual.Page, *manual.Shop) {
	page := manual.Open(t, "docs/runbooks/rebuild.md")
	shop := manual.NewShop(t, page)
	shop.Exec(`CREATE TABLE report (account text PRIMARY KEY, balance bigint, lowest bigint)`)
	for n := range reportedAccounts {
		shop.Send(fmt.Sprint("deposit-", n), booking(n, 500))
		shop.Send(fmt.Sprint("withdrawal-", n), booking(n, -400))
	}
	shop.Send("deposit-0", booking(0, 500))

	page.Run("psql")

	// The first attempt at one deposit fails, so that its withdrawal gets a chance to overtake it.
	shop.Exec(`
		CREATE SEQUENCE tries;
		ALTER TABLE report_2 ADD CHECK (
			CASE WHEN account = 'account-0' AND balance = 500 THEN nextval('tries') > 1 ELSE true END)`)

	withReports := func() *service.Service[pgx.Tx] {
		app, source := shop.Service()
		app.Consume("reports", source, yekbar.JSON(addDepositsTwice))
		return app
	}
	stop := shop.Start(withReports())
	shop.AwaitNumber(`SELECT count(*) FROM report WHERE balance = 600`, reportedAccounts)
	stop()

	app := withReports()
	rebuild(t.Context(), app, shop.NATS.URL())
	shop.Start(app)

	// Once the count is 0, the new table must be complete without further waiting.
	page.Await("psql")
	return page, shop
}

func booking(account, cents int) string {
	return fmt.Sprintf(`{"account": "account-%d", "cents": %d}`, account, cents)
}

func TestRebuild(t *testing.T) {
	t.Parallel()
	page, shop := followRebuild(t, rebuildInOrder)
	page.Run("psql")
	shop.AwaitNumber(rightReports, reportedAccounts)

	shop.Send("deposit-later", booking(1, 50))
	shop.AwaitNumber(`SELECT balance FROM report_2 WHERE account = 'account-1'`, 150)
}

// This is the wrong twin of TestRebuild.
func TestARebuildWithoutOrderIsNoticed(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	page, _ := followRebuild(t, func(ctx context.Context, app *service.Service[pgx.Tx], brokerURL string) {
		history := service.OpenSource(ctx, app, natsbroker.OpenSource, brokerURL+"/ORDERS/reports-2?ensure=true")
		app.Consume("reports-2", history, yekbar.JSON(addToReport))
	})

	// The second column counts the accounts with another lowest balance.
	if compared := page.RunUnchecked("psql"); !strings.Contains(compared, "|") || strings.HasSuffix(compared, "|0\n") {
		t.Errorf("the page's comparison has printed %q, want accounts with another lowest balance", compared)
	}
}
