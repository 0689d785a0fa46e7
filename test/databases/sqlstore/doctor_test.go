package sqlstore_test

import (
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
)

// opaque hides all methods of a store, but yekbar.Find can look into it.
type opaque struct{ store any }

func (o opaque) Unwrap() any { return o.store }

// A service has only its store, with the driver and the settings that the service chose.
func TestAStoreIsEnoughForTheOperatorsTools(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{config: sqlstore.Config{Schema: "Inbox {now}", Prefix: "inbox_"}})
		s.settle("a")
		if err := whole.Backend(s.Store).Register(s.ctx, storage.Registration{Consumer: "test", FormerNames: []string{"old"}}); err != nil {
			t.Fatal(err)
		}
		stores := []any{s.Store}
		if d.Name == "pgx" {
			pool, err := pgxstore.Open(s.ctx, s.dsn)
			if err != nil {
				t.Fatal(err)
			}
			defer pool.Close()
			stores = append(stores, pgxstore.New(pool, pgxstore.Config{Schema: "Inbox {now}"}))
		}
		for _, store := range stores {
			askDatabase(s, opaque{store})
			findings := doctor.Examine(s.ctx, doctor.Patient{Store: opaque{store}})
			for _, check := range []string{"schema", "tables", "indexes", "outbox", "server", "size"} {
				if !slices.ContainsFunc(findings, func(f doctor.Finding) bool { return f.Check == check && f.Level == doctor.OK }) {
					t.Errorf("%T: the check %q is not ok: %+v", store, check, findings)
				}
			}
		}
	})
}

// askDatabase wants the database of store to have the one claim of the ID "a", and the
// former name "old".
func askDatabase(s *sqlTest, store any) {
	db, ok := dbadmin.Of(whole.SQLOf(store))
	if !ok {
		s.Fatalf("%T has no database", store)
	}
	claim, err := whole.Backend(store).Claim(s.ctx, "test", "a")
	if err != nil {
		s.Fatal(err)
	}
	if now, err := db.Now(s.ctx); err != nil || now.Before(claim.At) || now.After(claim.At.Add(10*time.Minute)) {
		s.Errorf("the database's time is %v, %v; want a time soon after %v", now, err, claim.At)
	}
	for want, before := range []time.Time{claim.At, claim.At.Add(time.Millisecond)} {
		if n, err := db.CountApplied(s.ctx, "test", before.In(time.FixedZone("Tehran", 12600))); err != nil || n != int64(want) {
			s.Errorf("%d claims before %v, %v; want %d", n, before, err, want)
		}
	}
	if former, err := db.FormerNames(s.ctx, "test"); err != nil || !slices.Equal(former, []string{"old"}) {
		s.Errorf("former names: %q, %v; want old", former, err)
	}
}
