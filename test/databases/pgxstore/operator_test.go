package pgxstore_test

import (
	"fmt"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// Consumers must be quick, because people call it in the middle of an incident.
// The test counts how many claims PostgreSQL reads.
func TestPgxStoreConsumersReadsFewClaims(t *testing.T) {
	t.Parallel()
	s := newCountingShop(t)
	s.exec(`INSERT INTO yekbar.processed_messages (consumer_name, message_id, state)
SELECT 'c-' || n % 3, 'm-' || n, 'applied' FROM generate_series(1, 20000) n`)
	before := s.rowsRead("processed_messages")
	all, err := s.store.Consumers(t.Context())
	if err != nil || len(all) != 3 {
		t.Fatalf("Consumers returned %v, %v", all, err)
	}
	if n := s.rowsRead("processed_messages") - before; n > 100 {
		t.Errorf("PostgreSQL read %d claims, want at most 100", n)
	}
}

// addPrunable adds n claims of consumer shop that Prune may delete. The table
// has no statistics.
func (s *shop) addPrunable(n int) {
	s.Helper()
	s.exec("ALTER TABLE yekbar.processed_messages SET (autovacuum_enabled = off)")
	s.exec(fmt.Sprintf(`INSERT INTO yekbar.processed_messages (consumer_name, message_id, state, processed_at)
  SELECT 'shop', md5(g::text), 'applied', clock_timestamp() - interval '3 days' FROM generate_series(1, %d) g`, n))
	s.exec(`INSERT INTO yekbar.consumers (consumer_name, first_seen, watermark, watermark_called_at, published_watermark, published_at, prunable_watermark)
  SELECT 'shop', now() - interval '9 days', w, now(), w, now() - interval '1 hour', w FROM (SELECT now() - interval '2 days' AS w) w`)
}

// Few claims are old enough, among many that are not. Each call of Prune reads
// a limited number of claims, and the next call continues there.
func TestPgxStorePruneWalksOn(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.addPrunable(5000)
	s.exec("UPDATE yekbar.processed_messages SET processed_at = now() WHERE message_id >= '1'")
	old := s.number("SELECT count(*) FROM yekbar.processed_messages WHERE message_id < '1'")
	for round, want := range []int{old, 0} { // the second round begins at the first claim again
		total, calls, more := 0, 0, true
		for more && calls < 100 {
			var n int
			var err error
			if n, more, err = whole.Backend(s.store).Prune(t.Context(), "shop", 50); err != nil {
				t.Fatal(err)
			}
			total, calls = total+n, calls+1
		}
		if total != want || calls < 5 || more {
			t.Errorf("round %d: %d claims were deleted in %d calls, want %d in at least 5 (5,000 claims, 1,000 a call); more: %v", round, total, calls, want, more)
		}
	}
	if n := s.number("SELECT count(*) FROM yekbar.processed_messages"); n != 5000-old {
		t.Errorf("%d claims are left, want %d", n, 5000-old)
	}
}

// While another process prunes a consumer, Prune does nothing. The release takes the same lock.
func TestPgxStorePruneIsAlone(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.addPrunable(10)
	tx, err := s.observer.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := tx.Exec(t.Context(), "SELECT FROM yekbar.consumers WHERE consumer_name = 'shop' FOR UPDATE SKIP LOCKED"); err != nil {
		t.Fatal(err)
	}
	if n, more, err := whole.Backend(s.store).Prune(t.Context(), "shop", 100); n != 0 || more || err != nil {
		t.Errorf("while another process prunes: %d, %v, %v; want 0, false", n, more, err)
	}
	if err := tx.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n, more, err := whole.Backend(s.store).Prune(t.Context(), "shop", 100); n != 10 || more || err != nil {
		t.Errorf("afterwards: %d, %v, %v; want 10, false", n, more, err)
	}
}

// A process was killed while it moved the claims of a renamed consumer. The
// next Register moves the rest, even without the former name.
func TestPgxStoreRenameIsResumed(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	ctx := t.Context()
	if err := whole.Backend(s.store).Register(ctx, storage.Registration{Consumer: "new", FormerNames: []string{"shop"}}); err != nil {
		t.Fatal(err)
	}
	s.exec(`INSERT INTO yekbar.processed_messages (consumer_name, message_id, state) SELECT 'shop', md5(g::text), 'applied' FROM generate_series(1, 1200) g`)
	s.exec(`INSERT INTO yekbar.results SELECT consumer_name, message_id, 'result' FROM yekbar.processed_messages`)
	s.exec(`INSERT INTO yekbar.attempts (consumer_name, message_id, failed) VALUES ('shop', 'failing', 2), ('new', 'failing', 1)`)
	s.exec(`INSERT INTO yekbar.positions (consumer_name, partition_name, position) VALUES ('shop', 'a', '1'), ('shop', 'b', '2'), ('new', 'b', '3')`)
	if err := whole.Backend(s.store).Register(ctx, storage.Registration{Consumer: "new"}); err != nil {
		t.Fatal(err)
	}
	for _, table := range []string{"processed_messages", "results", "attempts", "positions"} {
		if n := s.number("SELECT count(*) FROM yekbar." + table + " WHERE consumer_name = 'shop'"); n != 0 {
			t.Errorf("%s has %d rows under the former name", table, n)
		}
	}
	if n := s.number("SELECT count(*) FROM yekbar.processed_messages JOIN yekbar.results USING (consumer_name, message_id) WHERE consumer_name = 'new'"); n != 1200 {
		t.Errorf("%d claims with their results have the new name, want 1200", n)
	}
	if n := s.number("SELECT failed FROM yekbar.attempts"); n != 1 {
		t.Errorf("the new name has %d failures, want 1, which it had before", n)
	}
	if got, err := whole.Backend(s.store).Positions(ctx, "new"); err != nil || got["a"] != "1" || got["b"] != "3" {
		t.Errorf("positions %q, %v", got, err)
	}
}
