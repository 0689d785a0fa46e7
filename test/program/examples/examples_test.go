package examples_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestQuickstart(t *testing.T) {
	t.Parallel()
	address := freeAddress()
	start(t, "quickstart", nil, "-listen", address)
	for _, key := range []string{"1", "1", "2"} {
		awaitAnswer(t, "200 order "+key+"\n", "http://"+address+"/orders", "sku=tea", "Idempotency-Key", key)
	}
	awaitAnswer(t, "400 no such article", "http://"+address+"/orders", "sku=coffee", "Idempotency-Key", "3")
	awaitAnswer(t, "200 98", "http://"+address+"/stock/tea", "")
}

// A consumer is the example of that name, with a NATS server of its own.
type consumer struct {
	address, database string
	nats              *servers.Server
	stop              func()
}

func startConsumer(t *testing.T, env ...string) consumer {
	c := consumer{address: freeAddress(), database: servers.PostgreSQL(t), nats: servers.StartNATS(t, servers.Options{})}
	c.stop = start(t, "consumer", append(env, "LISTEN="+c.address, "DATABASE_URL="+c.database, "NATS_URL="+c.nats.URL()))
	return c
}

func (c consumer) order(t *testing.T, id string, units int) {
	t.Helper()
	awaitAnswer(t, "202", "http://"+c.address+"/orders/"+id, fmt.Sprintf(`{"sku": "tea", "units": %d}`, units))
}

func TestConsumer(t *testing.T) {
	t.Parallel()
	var traced atomic.Bool
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if bytes.Contains(must.Get(io.ReadAll(r.Body)), []byte("create stock.taken")) {
			traced.Store(true)
		}
	}))
	defer collector.Close()
	c := startConsumer(t, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL)
	deployment := string(must.Get(os.ReadFile("../../../examples/consumer/deployment.yaml")))
	probe := func(name string) string {
		return "http://" + c.address + regexp.MustCompile(name + `Probe:.*\n.*path: ([^,]+)`).FindStringSubmatch(deployment)[1]
	}
	awaitAnswer(t, "200", probe("startup"), "")
	db := drivers.Named(t, "pgx").Open(t, c.database, false)
	wantStock := func(want int) {
		await.Success(t, func() error {
			var units int
			if err := db.QueryRow("SELECT units FROM stock").Scan(&units); units != want {
				return fmt.Errorf("the stock is %d, want %d: %w", units, want, err)
			}
			return nil
		})
	}
	c.order(t, "1", 2)
	c.order(t, "1", 2)
	c.order(t, "2", 5)
	wantStock(993)

	// A handler that fails for every message makes the pod unready, and loses nothing.
	must.Get(db.Exec("ALTER TABLE stock ADD CONSTRAINT broken CHECK (units = 993)"))
	for i := range 25 {
		c.order(t, fmt.Sprint("more-", i), 1)
	}
	awaitAnswer(t, `503 yekbar/worker: consumer "inventory": handler`, probe("readiness"), "")
	awaitAnswer(t, "200", probe("liveness"), "")
	must.Get(db.Exec("ALTER TABLE stock DROP CONSTRAINT broken"))
	wantStock(968)
	awaitAnswer(t, "200", probe("readiness"), "")

	if _, err := natsbroker.OpenSource(t.Context(), c.nats.URL()+"/ORDERS/another"); !strings.Contains(fmt.Sprint(err), "ensure=true") {
		t.Errorf("the error for a missing consumer doesn't name ensure=true: %v", err)
	}
	c.stop()
	if !traced.Load() {
		t.Error("the collector got no span of the consumer's outbox")
	}
}

// The provider cuts the connection of every fifth charge, and declines one card.
func TestShop(t *testing.T) {
	t.Parallel()
	shop, admin, provider, database := freeAddress(), freeAddress(), freeAddress(), servers.PostgreSQL(t)
	start(t, "shop/paystub", nil, "-listen", provider)
	start(t, "shop", []string{
		"LISTEN=" + shop, "ADMIN_LISTEN=" + admin, "PAYMENTS_URL=http://" + provider + "/charges",
		"DATABASE_URL=" + database, "NATS_URL=" + servers.StartNATS(t, servers.Options{}).URL(),
	})
	awaitAnswer(t, "200", "http://"+admin+"/readyz", "")
	for i := range 20 {
		card := map[bool]string{true: "0002", false: "4242"}[i%10 == 0]
		awaitAnswer(t, "202", "http://"+shop+"/orders", `{"sku": "tea", "units": 2, "card": "`+card+`"}`, "X-Customer", "ada", "Idempotency-Key", fmt.Sprint(i%10))
	}
	db := drivers.Named(t, "pgx").Open(t, database, false)
	var declined string
	wantBooks := func(want string) {
		await.Success(t, func() error {
			var got string
			err := db.QueryRow(`SELECT format('%s paid, %s left', (SELECT count(*) FROM orders WHERE payment = 'paid'), stock.units), id
				FROM stock, orders WHERE payment = 'declined'`).Scan(&got, &declined)
			if got != want {
				return fmt.Errorf("%q, want %q: %w", got, want, err)
			}
			return nil
		})
	}
	wantBooks("9 paid, 980 left")
	awaitAnswer(t, "200 charges=9 ", "http://"+provider, "")
	awaitAnswer(t, "404", "http://"+shop+"/orders/"+declined+"/cancel", "{}", "X-Customer", "bob", "Idempotency-Key", "c")
	awaitAnswer(t, "202", "http://"+shop+"/orders/"+declined+"/cancel", "{}", "X-Customer", "ada", "Idempotency-Key", "c")
	wantBooks("9 paid, 982 left")
	awaitAnswer(t, "200", "http://"+admin+"/console/", "")
	metrics := request("http://"+admin+"/metrics", "")
	for _, want := range []string{`yekbar_worker_healthy.*"inventory"`, `yekbar_worker_healthy.*"charge-card"`, `yekbar_outbox_relays`, `process_duration.*"shop"`, `"send"`, `"settle"`, `"call"`} {
		if !regexp.MustCompile(want).MatchString(metrics) {
			t.Errorf("no metric matches %s", want)
		}
	}
}
