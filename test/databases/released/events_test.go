package released

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/databases/released/events"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const eventsMain = `package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/yekbar-go/yekbar/test/databases/released/events"
)

func main() {
	outcomes, err := events.Run(context.Background(), os.Args[1], os.Args[2:])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(outcomes)
}
`

// In a rolling deploy, each side must find the other's claims, fingerprints and envelopes, and no copy
// may become a conflict.
func TestFingerprintsAreSharedWithTheRelease(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	program := checkOut(t).buildService("events", eventsMain)
	s := newSite(t, drivers.Named(t, "pgx"), slices.Max(versions(t)))

	compare := func(events, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %q, want %q", events, got, want)
		}
	}
	released := func(list, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, append([]string{s.url}, strings.Fields(list)...)...)
		compare(list, string(must.Get(cmd.Output())), want)
	}
	today := func(list, want string) {
		t.Helper()
		compare(list, must.Get(events.Run(t.Context(), s.url, strings.Fields(list))), want)
	}

	released("1,placed,eu,a", "applied")
	must.Succeed(s, s.store.Migrate(t.Context()))
	released("2,placed,eu,a", "applied")
	today("1,placed,eu,a 1,placed,eu,b 2,placed,eu,a 2,placed,eu,b", "duplicate conflict duplicate conflict")

	today("3,placed,eu,a", "applied")
	released("3,placed,eu,a 3,placed,eu,b", "duplicate conflict")

	today("2,cancelled,eu,a 2,placed,us,a", "conflict conflict")
	released("3,cancelled,eu,a 3,placed,us,a", "conflict conflict")

	// Claims from before version 12 have no envelope, so only their payloads are compared.
	s.exec("UPDATE {processed_messages} SET envelope = NULL WHERE message_id = '1'")
	today("1,cancelled,us,a 1,placed,eu,b", "duplicate conflict")

	// Each side gives the claim of an ignored message, which the other has made, to a wanted one.
	today("4,created,eu,a", "applied")
	released("4,paid,us,a 5,created,eu,a", "applied applied")
	today("4,paid,us,a 5,paid,eu,a 5,created,eu,a", "duplicate applied duplicate")
	released("5,paid,eu,a", "duplicate")
}

// ClaimTx doesn't check the tables first.
func TestClaimTxOnOlderTablesAsksForTheMigration(t *testing.T) {
	t.Parallel()
	s := newSite(t, drivers.Named(t, "pgx"), 11)
	m := &yekbar.Message{ID: "1"}

	pool := must.Get(pgxstore.Open(t.Context(), s.url))
	defer pool.Close()
	overPgx := pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		_, err := yekbar.ClaimTx(t.Context(), pgxstore.New(pool, pgxstore.Config{}), tx, "events", m)
		return err
	})

	tx := must.Get(s.db.BeginTx(t.Context(), nil))
	defer func() { _ = tx.Rollback() }() // it fails if the transaction has ended
	_, overSQL := yekbar.ClaimTx(t.Context(), sqlstore.New(s.db, sqlstore.PostgreSQL, sqlstore.Config{}), tx, "events", m)

	for _, err := range []error{overPgx, overSQL} {
		if !errors.Is(err, yekbar.ErrSchema) || !strings.Contains(err.Error(), "run yekbar migrate") {
			t.Errorf("ClaimTx returned error %v, want ErrSchema with the advice to migrate", err)
		}
	}
}
