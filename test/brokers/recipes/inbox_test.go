package recipes

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// takeStock keeps the old consumer's inbox, which needs a unique key on the ID. A custom
// Config.ID doesn't change m.ID, so also call that function for the INSERT. docs/moving.md
// links to this code.
func takeStock(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
	result, err := tx.ExecContext(ctx, `INSERT INTO inbox (message_id) VALUES (?) ON CONFLICT DO NOTHING`, m.ID)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n == 0 {
		return err // nil if the old consumer has applied it
	}
	_, err = tx.ExecContext(ctx, `UPDATE stock SET units = units - 1 WHERE sku = ?`, string(m.Payload))
	return err
}

// A handler that keeps the old inbox needs no imported claims, so its consumer may have a
// scope. The old consumer finds the later IDs there if it comes back.
func TestAHandlerThatKeepsTheOldInbox(t *testing.T) {
	t.Parallel()
	db, err := sqlstore.Open("sqlite", filepath.Join(t.TempDir(), "shop.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	if _, err := db.Exec(`
		CREATE TABLE stock (sku TEXT, units INT); INSERT INTO stock VALUES ('tea', 9);
		CREATE TABLE inbox (message_id TEXT PRIMARY KEY); INSERT INTO inbox VALUES ('old')`); err != nil {
		t.Fatal(err)
	}
	store := sqlstore.New(db, sqlstore.SQLite, sqlstore.Config{})
	if err := store.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	consumer, err := yekbar.NewConsumer("inventory", store, takeStock, yekbar.Config{Scope: yekbar.ScopeTopic})
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"old", "new", "new"} {
		if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: id, Topic: "orders", Payload: []byte("tea")}); err != nil {
			t.Fatal(err)
		}
	}
	var units, ids int
	if err := db.QueryRow(`SELECT units, (SELECT count(*) FROM inbox) FROM stock`).Scan(&units, &ids); err != nil {
		t.Fatal(err)
	}
	if units != 8 || ids != 2 {
		t.Errorf("the stock is %d and the inbox has %d IDs, want 8 and 2", units, ids)
	}
}
