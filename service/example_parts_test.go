package service_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// A handler sends a message to the next consumer. The message is published only if the handler's
// transaction commits.
func ExampleService_Outbox() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(&yekbar.Message{Topic: "orders", ID: "order-1"})

	app := service.New(memstore.New())
	box := app.Outbox(queues.Publisher())

	type parcel struct{ Order string }
	pack := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("pack", m.ID)
		if err := tx.Insert("packed "+m.ID, m.Payload); err != nil {
			return err
		}
		return box.AddJSON(ctx, tx, "parcels", "", parcel{Order: m.ID})
	}
	ship := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message, p parcel) error {
		defer stop()
		fmt.Println("ship", p.Order)
		return tx.Insert("shipped "+p.Order, m.Payload)
	}

	app.Consume("packing", queues.Source("orders"), pack)
	app.Consume("shipping", queues.Source("parcels"), yekbar.JSON(ship))
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// pack order-1
	// ship order-1
}

// A rollback can't undo the charge of a card. So the handler only plans the charge, and the
// effect makes the call after COMMIT.
func ExampleService_Effect() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	queues := brokerWith(&yekbar.Message{Topic: "orders", ID: "order-1"})

	type charge struct {
		Order string
		Cents int
	}

	// The call runs outside any transaction. A real call sends Call.Key to the payment provider,
	// as its idempotency key.
	chargeCard := func(_ context.Context, _ *effect.Call, c charge) (receipt string, err error) {
		fmt.Println("charge", c.Cents, "cents")
		return "receipt-42", nil
	}

	// A second transaction stores the answer.
	markPaid := func(_ context.Context, tx *memstore.Tx, _ *effect.Call, c charge, receipt string) error {
		defer stop()
		fmt.Println(c.Order, "is paid:", receipt)
		return tx.Put(c.Order, []byte(receipt))
	}

	app := service.New(memstore.New())
	charges := app.Effect("charges", effect.DoJSON(chargeCard), effect.ThenJSON(markPaid))

	// With the ID "", Yekbar derives the effect's ID from the handler's message.
	accept := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		fmt.Println("accept", m.ID)
		return charges.PlanJSON(ctx, tx, "", charge{Order: m.ID, Cents: 900})
	}
	app.Consume("orders", queues.Source("orders"), accept)
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
	// Output:
	// accept order-1
	// charge 900 cents
	// order-1 is paid: receipt-42
}

// A client repeats a request with the same Idempotency-Key, and gets the stored answer.
func ExampleService_Keyed() {
	placeOrder := func(w http.ResponseWriter, _ *http.Request, tx *memstore.Tx) error {
		fmt.Println("place the order")
		if err := tx.Insert("order-1", []byte("tea")); err != nil {
			return err
		}
		w.WriteHeader(http.StatusCreated)
		return nil
	}

	// If your service knows its users, let Caller return the user instead.
	app := service.New(memstore.New())
	mux := http.NewServeMux()
	mux.Handle("POST /orders", app.Keyed("shop", placeOrder, httpkey.Config{Caller: httpkey.Anyone}))
	if err := app.Err(); err != nil {
		log.Fatal(err)
	}

	// A real service now gives a server with this mux to app.Serve, and calls app.Run.
	for range 2 {
		request := httptest.NewRequest(http.MethodPost, "/orders", nil)
		request.Header.Set("Idempotency-Key", "8e03978e-40d5-43e8-bc93-6894a57f9324")
		answer := httptest.NewRecorder()
		mux.ServeHTTP(answer, request)
		fmt.Println(answer.Code)
	}
	// Output:
	// place the order
	// 201
	// 201
}

// A service answers health checks on a port of their own. This service hasn't started yet, so it
// is alive, but not ready.
func ExampleService_ServeProbes() {
	app := service.New(memstore.New())
	probes := &http.Server{Addr: ":8081", ReadTimeout: 10 * time.Second}
	app.ServeProbes(probes)

	// app.Run would open the port. The example asks the server's handler directly.
	for _, path := range []string{"/livez", "/readyz"} {
		answer := httptest.NewRecorder()
		probes.Handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
		fmt.Println(path, answer.Code)
	}
	// Output:
	// /livez 200
	// /readyz 503
}

// A test can call a service's consumer without a broker. It passes nil as the source, and calls
// Err instead of Run.
func ExampleService_Err() {
	takeStock := func(_ context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		return tx.Insert(m.ID, m.Payload)
	}

	app := service.New(memstore.New())
	inventory := app.Consume("inventory", nil, takeStock)
	if err := app.Err(); err != nil {
		log.Fatal(err)
	}

	result, err := inventory.Process(context.Background(), &yekbar.Message{ID: "order-1"})
	fmt.Println(result.Outcome, err)
	// Output: applied <nil>
}
