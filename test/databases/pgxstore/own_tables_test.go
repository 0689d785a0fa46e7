package pgxstore_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// resetSequence sets a sequence back, as after a restore by logical replication.
const resetSequence = "SELECT setval(pg_get_serial_sequence('yekbar.outbox_messages', 'position'), 1, false)"

// If one of Yekbar's own tables refuses a row, the error doesn't blame the
// message, and has the statement that repairs the table.
func TestPgxStoreSequenceBehind(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	box, err := outbox.New(s.store, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	add := func(ctx context.Context, tx pgx.Tx, _ []int) error {
		return errors.Join(takeOne(ctx, tx, nil), box.Add(ctx, tx, &yekbar.Message{Topic: "orders", Payload: []byte("1")}))
	}
	for _, id := range []string{"m-1", "m-2"} {
		if _, err := s.store.Attempt(t.Context(), shopClaim(id), add); err != nil {
			t.Fatal(err)
		}
	}
	s.exec(resetSequence)
	for name, handler := range map[string]func(context.Context, pgx.Tx, []int) error{
		"at COMMIT": add,
		"before the next statement": func(ctx context.Context, tx pgx.Tx, _ []int) error {
			return errors.Join(add(ctx, tx, nil), takeOne(ctx, tx, nil))
		},
		"hidden": func(ctx context.Context, tx pgx.Tx, _ []int) error {
			_ = errors.Join(add(ctx, tx, nil), takeOne(ctx, tx, nil))
			return nil
		},
	} {
		s.exec(resetSequence)
		_, err := s.store.Attempt(t.Context(), shopClaim("m-3"), handler)
		if !errors.Is(err, yekbar.ErrEnvironment) || yekbar.CountsAsAttempt(err) || !strings.Contains(err.Error(), "setval(") {
			t.Errorf("%s: error %v, want ErrEnvironment and its repair", name, err)
		}
	}
	s.wantStored(2)
}

// Somebody has added a constraint to the claims, and it refuses one. The error
// doesn't blame the message.
func TestPgxStoreClaimRefused(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.exec("ALTER TABLE yekbar.processed_messages ADD CONSTRAINT odd CHECK (message_id <> 'm-1')")
	for _, apply := range applyWays {
		_, err := apply(t.Context(), s, "m-1")
		if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "processed_messages") {
			t.Errorf("error %v, want ErrEnvironment", err)
		}
	}
}

// Logical replication copies all rows, but leaves the sequences at their
// beginning. Check reports that, with SQL that repairs it.
func TestPgxStoreAfterLogicalReplication(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartPostgreSQL(t, servers.Options{Settings: map[string]string{"wal_level": "logical"}})
	add := func(s *shop, id string) error {
		box, err := outbox.New(s.store, outbox.Config{})
		if err != nil {
			t.Fatal(err)
		}
		_, err = s.store.Attempt(t.Context(), shopClaim(id), func(ctx context.Context, tx pgx.Tx, _ []int) error {
			return errors.Join(takeOne(ctx, tx, nil), box.Add(ctx, tx, &yekbar.Message{Topic: "orders", Payload: []byte("1")}))
		})
		return err
	}
	old := openShop(t, server.NewDatabase(t), "", nil)
	for _, id := range []string{"m-1", "m-2"} {
		if err := add(old, id); err != nil {
			t.Fatal(err)
		}
	}
	old.exec("CREATE PUBLICATION everything FOR ALL TABLES")
	old.exec("SELECT pg_create_logical_replication_slot('restore', 'pgoutput')")

	restored := openShop(t, server.NewDatabase(t), "", nil)
	restored.exec(`DO $$ BEGIN EXECUTE (SELECT 'TRUNCATE ' || string_agg(format('%I.%I', schemaname, tablename), ', ')
		FROM pg_tables WHERE schemaname IN ('yekbar', 'public')); END $$`)
	restored.exec("CREATE SUBSCRIPTION restore CONNECTION '" + old.url + "' PUBLICATION everything WITH (create_slot = false)")
	for restored.number("SELECT count(*) FROM pg_subscription_rel WHERE srsubstate <> 'r'") > 0 {
		select {
		case <-t.Context().Done():
			t.Fatal(t.Context().Err())
		case <-time.After(10 * time.Millisecond):
		}
	}
	restored.exec("ALTER SUBSCRIPTION restore DISABLE")

	err := restored.store.Check(t.Context())
	if !errors.Is(err, yekbar.ErrEnvironment) {
		t.Fatalf("error %v, want ErrEnvironment", err)
	}
	if err := add(restored, "m-3"); !errors.Is(err, yekbar.ErrEnvironment) {
		t.Errorf("a handler that adds to the outbox: %v", err)
	}
	for problem := range strings.SplitSeq(err.Error(), "\n") {
		restored.exec(problem[strings.LastIndex(problem, ": ")+2:])
	}
	if err := errors.Join(restored.store.Check(t.Context()), add(restored, "m-3")); err != nil {
		t.Errorf("after the repair: %v", err)
	}
	restored.wantStored(3)
}
