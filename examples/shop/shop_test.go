package main

import (
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/yekbartest"
)

func TestInventory(t *testing.T) {
	yekbartest.Run(t, yekbartest.Fixture[pgx.Tx]{
		Messages: []*yekbar.Message{
			{ID: "m1", Type: "orders.placed", OrderingKey: "o1", Payload: []byte(`{"order": "o1", "sku": "tea", "units": 2, "card": "4242"}`)},
			{ID: "m2", Type: "orders.placed", OrderingKey: "o2", Payload: []byte(`{"order": "o2", "sku": "tea", "units": 3, "card": "4242"}`)},
			{ID: "m3", Type: "orders.cancelled", OrderingKey: "o1", Payload: []byte(`{"order": "o1"}`)},
		},
		WantOutputs: []string{`effect charge-card: {"order":"o2","card":"4242","cents":1350}`},
		Describe: func(o yekbartest.Output) string {
			if o.ID == "o1" {
				return "" // it is charged only if its cancellation comes second
			}
			return o.String()
		},
		New: newInstance,
	})
}

// After a restore, a message can arrive before its order is placed again.
func TestMessagesWaitForTheirOrder(t *testing.T) {
	in := newInstance(t)
	if err := in.Store.(*pgxstore.Store).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	inventory, err := in.Consumer(in.Store)
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"orders.placed", "orders.cancelled"} {
		_, err := inventory.Process(t.Context(), &yekbar.Message{ID: kind, Type: kind, Payload: []byte(`{"order": "lost"}`)})
		if err == nil || !strings.Contains(err.Error(), "is missing") {
			t.Errorf("%s: got %v, want an error for the missing order", kind, err)
		}
	}
}

func newInstance(t testing.TB) yekbartest.Instance[pgx.Tx] {
	if os.Getenv("YEKBAR_TEST_POSTGRES") == "" && os.Getenv("YEKBAR_REQUIRE_SERVICES") == "" {
		t.Skip("NOT TESTED: set YEKBAR_TEST_POSTGRES to the URL of a server")
	}
	pool, err := pgxstore.Open(t.Context(), yekbartest.Database(t, "pgx", os.Getenv("YEKBAR_TEST_POSTGRES")))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	if _, err := pool.Exec(t.Context(), schema+`INSERT INTO orders VALUES ('o1', 'ada', 'tea', 2), ('o2', 'ada', 'tea', 3)`); err != nil {
		t.Fatal(err)
	}
	return yekbartest.Instance[pgx.Tx]{
		Store: pgxstore.New(pool, pgxstore.Config{}),
		Consumer: func(s yekbar.Store[pgx.Tx]) (*yekbar.Consumer[pgx.Tx], error) {
			app := service.New(s)
			_, inventory := newShop(app, nil, nil, effect.HTTP{})
			return inventory, app.Err()
		},
		State: yekbartest.Rows(stdlib.OpenDBFromPool(pool), `SELECT sku, units FROM stock`, `SELECT id, status FROM orders`),
	}
}
