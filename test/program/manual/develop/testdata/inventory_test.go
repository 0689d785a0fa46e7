package main

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/yekbartest"
)

const stockTable = `
	CREATE TABLE stock (sku text PRIMARY KEY, units int NOT NULL);
	INSERT INTO stock VALUES ('tea', 100)`

func twoTeas(id string) *yekbar.Message {
	return &yekbar.Message{ID: id, Payload: []byte(`{"sku": "tea", "units": 2}`)}
}

// newInventory returns the service's consumer. The service doesn't run, so it needs no source.
func newInventory(store yekbar.Store[pgx.Tx]) (*yekbar.Consumer[pgx.Tx], error) {
	app := service.New(store)
	consumer := addInventory(app, nil)
	return consumer, app.Err()
}

func TestDeliveredTwice(t *testing.T) {
	pool, store := newDatabase(t, stockTable)
	consumer, err := newInventory(store)
	check(t, err)

	for _, want := range []yekbar.Outcome{yekbar.Applied, yekbar.Duplicate} {
		result, err := consumer.Process(t.Context(), twoTeas("order-1"))
		check(t, err)
		if result.Outcome != want {
			t.Errorf("the outcome is %v, want %v", result.Outcome, want)
		}
	}

	var units int
	check(t, pool.QueryRow(t.Context(), `SELECT units FROM stock`).Scan(&units))
	if units != 98 {
		t.Errorf("the stock is %d, want 98", units)
	}
}

func TestFaults(t *testing.T) {
	yekbartest.Run(t, yekbartest.Fixture[pgx.Tx]{
		Messages: []*yekbar.Message{twoTeas("order-1"), twoTeas("order-2")},
		New: func(t testing.TB) yekbartest.Instance[pgx.Tx] {
			pool, store := newDatabase(t, stockTable)
			return yekbartest.Instance[pgx.Tx]{
				Store:    store,
				Consumer: newInventory,
				State:    yekbartest.Rows(stdlib.OpenDBFromPool(pool), `SELECT sku, units FROM stock`),
			}
		},
	})
}
