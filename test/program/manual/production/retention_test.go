package production_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/test/harness/manual"
)

func TestRetention(t *testing.T) {
	t.Parallel()
	page := manual.Open(t, "docs/production/retention.md")
	shop := manual.NewShop(t, page)

	app, source := shop.Service()
	app.Consume("inventory", source, yekbar.JSON(takeStock), yekbar.Config{
		Retention: 14 * 24 * time.Hour,
	})
	stop := shop.Start(app)
	shop.Send("order-1", twoTeas)
	shop.AwaitNumber(teaInStock, 98)
	stop()

	// The consumer has run for a long time, and 1,000 claims have expired since its last pass.
	shop.Exec(`
		INSERT INTO yekbar.processed_messages (consumer_name, message_id, state, processed_at)
		SELECT 'inventory', 'old-' || n, 'applied', now() - interval '14 days 6 hours'
		FROM generate_series(1, 1000) AS n;

		UPDATE yekbar.consumers SET
			first_seen = now() - interval '60 days',
			watermark = now() - interval '336 hours',
			published_watermark = now() - interval '336 hours',
			prunable_watermark = now() - interval '336 hours',
			watermark_called_at = now(),
			published_at = now()`)

	page.Run("psql")
	page.Must("yekbar prune inventory --retention 14d --dry-run --reason 'workers were down'")
	shop.AwaitNumber(countClaims, 1001)
	page.Run("yekbar prune")
	shop.AwaitNumber(countClaims, 1)
}
