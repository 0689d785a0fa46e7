package sqlstore_test

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Yekbar raises off by itself, and without a standby, local is as good as on.
func TestAStoreReportsNoRiskForDurableCommits(t *testing.T) {
	t.Parallel()
	d := drivers.Named(t, "pgx")
	dsn := d.DSN(t)
	for _, setting := range []string{"off", "local", "on"} {
		store := sqlstore.New(d.Open(t, dsn+"&synchronous_commit="+setting, true), d.Dialect, sqlstore.Config{})
		if risks, err := whole.Backend(store).Risks(t.Context()); err != nil || len(risks) != 0 {
			t.Errorf("with %s: %v, %v; want no risks", setting, risks, err)
		}
	}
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
