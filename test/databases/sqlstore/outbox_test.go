package sqlstore_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// Wake doesn't wait for the keys and rows of another relay. MariaDB would if it read a small
// table as a whole, and two relays could deadlock.
func TestSQLStoreWakeBesideAnotherRelay(t *testing.T) {
	t.Parallel()
	s := newSQLTest(t, drivers.Named(t, "mysql"), sqlFixture{})
	const keys = 20
	for i := range keys + 1 {
		lane := i / keys // the last key is the other relay's
		s.outside(fmt.Sprintf("INSERT INTO yekbar_outbox_keys (key_hash, lane, released) VALUES (UNHEX(MD5(%d)), %d, 1)", i, lane))
		s.outside(fmt.Sprintf(`INSERT INTO yekbar_outbox_messages (position, key_hash, lane, state, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
VALUES (%[1]d + 1, UNHEX(MD5(%[1]d)), %[2]d, 'held', 'orders', '%[1]d', '%[1]d', '', '', '', '[]')`, i, lane))
	}
	// A search for the rows of a key also locks the next entry of its index. A row without a key is never that.
	s.outside("UPDATE yekbar_outbox_messages SET key_hash = NULL, state = 'waiting' WHERE lane = 1")
	s.outside("ANALYZE TABLE yekbar_outbox_keys, yekbar_outbox_messages")
	other, err := s.direct.BeginTx(s.ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Rollback() }() // it has only locks
	for _, lock := range []string{
		fmt.Sprintf("UPDATE yekbar_outbox_keys SET allowed = 1 WHERE key_hash = UNHEX(MD5(%d))", keys),
		fmt.Sprintf("UPDATE yekbar_outbox_messages SET attempts = 1 WHERE position = %d", keys+1),
	} {
		if err := s.exec(other, lock); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, 20*time.Second)
	defer cancel()
	woken, err := whole.Backend(s.Store).OutboxQueue().Wake(ctx, []outboxtable.Lane{{Number: 0}})
	if err != nil || len(woken.Keys) != keys {
		t.Errorf("%d keys go on, %v; want %d", len(woken.Keys), err, keys)
	}
}
