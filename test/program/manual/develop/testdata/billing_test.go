package main

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/yekbartest"
)

const billsTable = `CREATE TABLE bills (order_id text PRIMARY KEY, status text NOT NULL)`

func newBilling(store yekbar.Store[pgx.Tx]) (*yekbar.Consumer[pgx.Tx], error) {
	app := service.New(store)
	consumer := addBilling(app, nil, nil, effect.HTTP{})
	return consumer, app.Err()
}

func TestBillingPlans(t *testing.T) {
	yekbartest.Run(t, yekbartest.Fixture[pgx.Tx]{
		Messages: []*yekbar.Message{
			{ID: "m1", Payload: []byte(`{"order": "o1", "cents": 900}`)},
			{ID: "m2", Payload: []byte(`{"order": "o2", "cents": 450}`)},
		},
		WantOutputs: []string{
			`effect charge-card: {"order":"o1","cents":900}`,
			`effect charge-card: {"order":"o2","cents":450}`,
			`outbox billed key=o1: {"order":"o1","cents":900}`,
			`outbox billed key=o2: {"order":"o2","cents":450}`,
		},
		New: func(t testing.TB) yekbartest.Instance[pgx.Tx] {
			pool, store := newDatabase(t, billsTable)
			return yekbartest.Instance[pgx.Tx]{
				Store:    store,
				Consumer: newBilling,
				State:    yekbartest.Rows(stdlib.OpenDBFromPool(pool), `SELECT * FROM bills`),
			}
		},
	})
}
