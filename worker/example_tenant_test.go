package worker_test

import (
	"context"
	"fmt"
	"log"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// With a tenant, one shop whose messages or calls hang doesn't hold up the other shops.
func Example_tenants() {
	store := memstore.New()
	bookOrder := func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }
	notifyShop := func(context.Context, *effect.Call) ([]byte, error) { return nil, nil }

	orders, err := yekbar.NewConsumer("orders", store, bookOrder, yekbar.Config{
		Tenant: yekbar.FromJSON("shop_id"),
	})
	if err != nil {
		log.Fatal(err)
	}

	notices, err := effect.New("notices", store, notifyShop, nil, effect.Config{
		Consumer: yekbar.Config{Tenant: yekbar.FromJSON("shop_id")},
	})
	if err != nil {
		log.Fatal(err)
	}

	order := &yekbar.Message{ID: "order-1", Payload: []byte(`{"shop_id": "shop-7"}`)}
	fmt.Println(orders.Name(), "and", notices.Name(), "are for", orders.Tenant(order))
	// Output: orders and notices are for shop-7
}
