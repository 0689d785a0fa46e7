package sqlstore_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func TestAStoreKnowsThatItsOwnCommitsAreNotDurable(t *testing.T) {
	t.Parallel()
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		db := d.Open(t, d.DSN(t), false)
		db.SetMaxOpenConns(1)
		store := sqlstore.New(db, d.Dialect, sqlstore.Config{AllowUnguarded: "a test"})
		for setting, want := range map[sqlstore.Dialect]map[string]int{
			sqlstore.PostgreSQL: {"SET synchronous_commit = off": 1, "SET synchronous_commit = local": 0, "SET synchronous_commit = on": 0},
			sqlstore.SQLite:     {"PRAGMA synchronous = NORMAL": 1, "PRAGMA synchronous = FULL": 0},
			sqlstore.MariaDB:    {"DO 1": 0},
		}[d.Dialect] {
			if _, err := db.ExecContext(t.Context(), setting); err != nil {
				t.Fatal(err)
			}
			if risks, err := store.Risks(t.Context()); err != nil || len(risks) != want {
				t.Errorf("after %s: %v, %v; want %d risks", setting, risks, err, want)
			}
		}
	})
}

func wantFinding(t *testing.T, store any, check string, level doctor.Level, want bool) {
	t.Helper()
	all := doctor.Examine(t.Context(), doctor.Patient{Store: store})
	if got := slices.ContainsFunc(all, func(f doctor.Finding) bool { return f.Check == check && f.Level == level }); got != want {
		t.Errorf("the check %q is %s: %v, want %v: %+v", check, level, got, want, all)
	}
}

func TestDoctorFindsTablesThatCannotRollBack(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		s := newSQLTest(t, d, sqlFixture{})
		wantFinding(t, s.Store, "engines", doctor.Warning, false)
		s.outside("CREATE TABLE stock (units INT) ENGINE=MyISAM")
		wantFinding(t, s.Store, "engines", doctor.Warning, true)
	})
}

func TestDoctorSaysWhatTheServerHidesFromItsUser(t *testing.T) {
	t.Parallel()
	drivers.These(t, []string{"pgx", "mysql", "MySQL"}, func(t *testing.T, d drivers.Driver) {
		address := d.URL(t)
		d = d.On(func(testing.TB) string { return address })
		s := newSQLTest(t, d, sqlFixture{})
		user, password := servers.UniqueName("clerk"), servers.UniqueName("s")
		as := strings.NewReplacer("{user}", user, "{password}", password)
		check, create := "transactions", []string{"CREATE USER {user} PASSWORD '{password}'"}
		if d.Dialect == sqlstore.MariaDB {
			check, create = "triggers", []string{"CREATE USER {user} IDENTIFIED BY '{password}'", "GRANT SELECT, INSERT, UPDATE, DELETE ON * TO {user}"}
		}
		for _, text := range create {
			s.outside(as.Replace(text))
		}
		defer s.outside("DROP USER " + user)
		u, err := url.Parse(address)
		if err != nil {
			t.Fatal(err)
		}
		u.User = url.UserPassword(user, password)
		address = u.String()
		wantFinding(t, s.Store, check, doctor.Skipped, false)
		wantFinding(t, sqlstore.New(d.Open(t, d.DSN(t), true), d.Dialect, sqlstore.Config{}), check, doctor.Skipped, true)
	})
}
