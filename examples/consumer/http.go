package main

import (
	"context"
	"io"
	"log/slog"
	"net/http"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
)

// placeOrder stands in for the service that publishes orders. It checks nothing, so that you
// can send bad ones too. Remove it from a service of your own.
func placeOrder(store *pgxstore.Store, box *outbox.Outbox[pgx.Tx]) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 64<<10))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		err = store.InTx(r.Context(), func(ctx context.Context, tx pgx.Tx) error {
			return box.Add(ctx, tx, &yekbar.Message{ID: r.PathValue("id"), Topic: "orders.placed", Payload: body})
		})
		if err != nil {
			slog.Error("the order was not placed", "error", err)
			http.Error(w, "send the order again", http.StatusServiceUnavailable)
			return
		}
		w.WriteHeader(http.StatusAccepted)
	}
}
