package effect_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// The usual way: a service makes the effect and runs its worker. The charge is planned twice with
// the same ID, and made once.
func Example() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()

	charge := func(_ context.Context, c *effect.Call) ([]byte, error) {
		fmt.Println("charging", c.ID) // a real call sends c.Key to the provider
		return []byte("receipt-7"), nil
	}
	paid := func(_ context.Context, tx *memstore.Tx, c *effect.Call, receipt []byte) error {
		stop() // ends this example; the service lets the transaction finish
		return tx.Put(c.ID, receipt)
	}

	store := memstore.New() // in production: pgxstore or sqlstore
	app := service.New(store, service.Config{Logger: slog.New(slog.DiscardHandler)})
	charges := app.Effect("charge-card", charge, paid, effect.Config{Repeat: 23 * time.Hour})
	if err := app.Err(); err != nil {
		panic(err)
	}

	// A handler would pass its own tx, and leave the ID empty.
	for range 2 {
		err := store.InTx(ctx, func(ctx context.Context, tx *memstore.Tx) error {
			return charges.Plan(ctx, tx, &yekbar.Message{ID: "order-1"})
		})
		if err != nil {
			panic(err)
		}
	}

	if err := app.Run(ctx); err != nil {
		panic(err)
	}
	receipt, _ := store.Get("order-1")
	fmt.Println("stored", string(receipt))
	// Output:
	// charging order-1
	// stored receipt-7
}

// This destination knows no idempotency keys, but it can be asked. The call's answer is lost, so
// the worker asks instead of calling again.
func ExampleConfig_ask() {
	ship := func(_ context.Context, c *effect.Call) ([]byte, error) {
		fmt.Println("shipping", c.ID)
		return nil, errors.New("the connection broke before the answer")
	}
	findParcel := func(_ context.Context, c *effect.Call) (answer []byte, done bool, err error) {
		fmt.Println("asking for", c.ID)
		return []byte("parcel-7"), true, nil
	}
	shipped := func(_ context.Context, tx *memstore.Tx, c *effect.Call, parcel []byte) error {
		return tx.Put(c.ID, parcel)
	}

	store := memstore.New()
	shipments, err := effect.New("ship", store, ship, shipped, effect.Config{
		Ask:     findParcel,
		Timeout: 250 * time.Millisecond, // the worker asks after twice this time
	})
	if err != nil {
		panic(err)
	}

	err = store.InTx(context.Background(), func(ctx context.Context, tx *memstore.Tx) error {
		return shipments.Plan(ctx, tx, &yekbar.Message{ID: "order-1"})
	})
	if err != nil {
		panic(err)
	}

	perform(store, shipments) // runs shipments.Worker until nothing is planned
	parcel, _ := store.Get("order-1")
	fmt.Println("stored", string(parcel))
	// Output:
	// shipping order-1
	// asking for order-1
	// stored parcel-7
}
