package recovery_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// It is long, because workers write their figures only every 15 seconds.
func TestScaling(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const backlog = 4000
	page := manual.Open(t, "docs/runbooks/scaling.md")
	shop := manual.NewShop(t, page)
	shop.Exec(fmt.Sprint(`UPDATE stock SET units = `, backlog))
	for n := range backlog {
		shop.Send(fmt.Sprint("order-", n), tea(1))
	}

	takeStock := func(ctx context.Context, tx pgx.Tx, m *yekbar.Message, o Order) error {
		wait.For(ctx, 200*time.Millisecond) // it asks another service for a price
		return takeStock(ctx, tx, m, o)
	}
	start := func(connections string) (stop func()) {
		pool := must.Get(pgxstore.Open(t.Context(), shop.Database+"&pool_max_conns="+connections))
		t.Cleanup(pool.Close)
		app := service.New(pgxstore.New(pool, pgxstore.Config{}), service.Config{Logger: shop.Log.Logger()})
		source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL())
		app.Consume("inventory", source, yekbar.JSON(takeStock), worker.Config{
			Concurrency: 32,
		})
		return shop.Start(app)
	}

	stop := start("4")
	page.Shows("1170", statusWithRate{page, "1170"})
	page.Await("psql")
	stop()

	start("36")
	start("36")
	shop.AwaitNumber(teaInStock, 0)
}

// statusWithRate is the output of yekbar status, with the page's rate in place of this machine's.
type statusWithRate struct {
	page *manual.Page
	rate string
}

func (s statusWithRate) String() string {
	return regexp.MustCompile(`\b\d{3,}\b`).ReplaceAllString(s.page.Must("yekbar status"), s.rate)
}
