// This is a small service without Yekbar. The test links it with each other file, and never runs it.
package main

import (
	"database/sql"
	"encoding/json"
	"log"
	"log/slog"
	"net/http"

	_ "github.com/jackc/pgx/v5/stdlib"
)

var db *sql.DB

func main() {
	var err error
	db, err = sql.Open("pgx", "")
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:0", http.HandlerFunc(takeStock)))
}

func takeStock(w http.ResponseWriter, r *http.Request) {
	var sku string
	err := json.NewDecoder(r.Body).Decode(&sku)
	if err == nil {
		_, err = db.ExecContext(r.Context(), "UPDATE stock SET units = units - 1 WHERE sku = $1", sku)
	}
	if err != nil {
		slog.Error("take stock", "error", err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
