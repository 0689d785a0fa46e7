package consume_test

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/test/harness/manual"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

func consumeSingleActive(ctx context.Context, app App, natsURL string) {
	url := natsURL + "/ORDERS/inventory?ensure=true&stream_subjects=orders&single_active=true"
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	config := yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}
	app.Consume("inventory", source, yekbar.JSON(takeStock), config, worker.Config{Order: worker.ByKey})
}

func consumePart(ctx context.Context, app App, natsURL, part string) {
	config := yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}

	name := "inventory-" + part
	url := natsURL + "/PARTS/" + name + "?ensure=true&stream_subjects=orders.*&single_active=true&subjects=orders." + part
	source := service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	app.Consume(name, source, yekbar.JSON(takeStock), config, worker.Config{Order: worker.ByKey})
}

// An orderedShop follows the page on order with NATS.
type orderedShop struct {
	*manual.Shop
	t       *testing.T
	page    *manual.Page
	natsURL string
}

func newOrderedShop(t *testing.T) *orderedShop {
	t.Helper()
	page := manual.Open(t, "docs/consume/order-on-nats.md")
	shop := manual.NewShop(t, page)
	natsURL, _, _ := strings.Cut(shop.SourceURL(), "/ORDERS")
	return &orderedShop{shop, t, page, natsURL}
}

// startProcess runs a service with the consumer that add gives it.
func (s *orderedShop) startProcess(add func(App)) (stop func()) {
	app := service.New(s.Store, service.Config{Logger: s.Log.Logger()})
	add(app)
	return s.Start(app)
}

func (s *orderedShop) startSingleActive() (stop func()) {
	return s.startProcess(func(app App) { consumeSingleActive(s.t.Context(), app, s.natsURL) })
}

func TestOrderOnNATS(t *testing.T) {
	t.Parallel()
	shop := newOrderedShop(t)

	stopOwner := shop.startSingleActive()
	shop.Send("order-1", `{"sku": "tea", "units": 2}`)
	shop.AwaitNumber(teaUnits, 98)

	shop.startSingleActive()
	stopOwner()
	shop.Send("order-2", `{"sku": "tea", "units": 2}`)
	shop.AwaitNumber(teaUnits, 96)

	// Two parts, with two processes each.
	for _, part := range []string{"0", "0", "1", "1"} {
		shop.startProcess(func(app App) { consumePart(t.Context(), app, shop.natsURL, part) })
	}
	publisher := must.Get(natsbroker.OpenPublisher(t.Context(), shop.natsURL+"/PARTS?ensure=true&stream_subjects=orders.*"))
	for _, subject := range []string{"orders.0", "orders.1"} {
		order := &yekbar.Message{ID: "to " + subject, Topic: subject, Payload: []byte(`{"sku": "tea", "units": 3}`)}
		must.Succeed(t, publisher.Publish(t.Context(), []*yekbar.Message{order}))
	}
	must.Succeed(t, publisher.Close(t.Context()))
	shop.AwaitNumber(teaUnits, 90)
	shop.AwaitNumber(`SELECT count(DISTINCT consumer_name) FROM yekbar.processed_messages WHERE consumer_name LIKE 'inventory-_'`, 2)
}

func TestADurableConsumerMovesToSingleActive(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	shop := newOrderedShop(t)
	stop := shop.startProcess(func(app App) {
		source := service.OpenSource(t.Context(), app, natsbroker.OpenSource, shop.SourceURL()+"&max_ack_pending=1")
		config := yekbar.Config{OrderingKey: yekbar.FromJSON("sku")}
		app.Consume("inventory", source, yekbar.JSON(takeStock), config, worker.Config{Order: worker.ByKey, SingleProcess: true})
	})
	shop.Send("order-1", `{"sku": "tea", "units": 2}`)
	shop.AwaitNumber(teaUnits, 98)
	stop()
	shop.Send("order-2", `{"sku": "tea", "units": 2}`)

	// The editor sets the page's lines.
	editor := "sed -i"
	for line := range strings.Lines(shop.page.Block("yaml", "priority_policy")) {
		line = strings.TrimSpace(line)
		key, _, _ := strings.Cut(line, ":")
		editor += fmt.Sprintf(" -e 's/^%s:.*/%s/'", key, line)
	}
	edit := exec.CommandContext(t.Context(), servers.NATSCommand(t), "consumer", "edit", "ORDERS", "inventory", "--interactive", "--force", "--server", shop.natsURL)
	edit.Env = append(edit.Environ(), "HOME="+t.TempDir(), "EDITOR="+editor)
	if printed := string(must.Get(edit.CombinedOutput())); !strings.Contains(printed, "Max Ack Pending: 1,000") {
		t.Errorf("nats has printed:\n%s", printed)
	}

	shop.startSingleActive()
	shop.AwaitNumber(teaUnits, 96)
}
