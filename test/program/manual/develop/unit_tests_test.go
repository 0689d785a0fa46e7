package develop_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// The page says that the handler also takes the repository of production.
var _ = orderHandler[pgx.Tx](Shelf{})

type Stock interface {
	Take(ctx context.Context, o Order) error
}

func orderHandler[Tx any](stock Stock) yekbar.Handler[Tx] {
	return yekbar.JSON(func(ctx context.Context, _ Tx, _ *yekbar.Message, o Order) error {
		return stock.Take(ctx, o)
	})
}

type fakeStock map[string]int

func (s fakeStock) Take(_ context.Context, o Order) error {
	s[o.SKU] -= o.Units
	return nil
}

func TestOrderHandler(t *testing.T) {
	t.Parallel()
	stock := fakeStock{"tea": 100}
	handler := orderHandler[*memstore.Tx](stock)
	consumer, err := yekbar.NewConsumer("inventory", memstore.New(), handler, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}

	order := &yekbar.Message{ID: "order-1", Payload: []byte(`{"sku": "tea", "units": 2}`)}
	for range 2 {
		if _, err := consumer.Process(t.Context(), order); err != nil {
			t.Fatal(err)
		}
	}
	if stock["tea"] != 98 {
		t.Errorf("the stock is %d, want 98", stock["tea"])
	}
}
