package sqlbroker_test

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// TestProcesses runs the suite with processes that are killed.
func TestProcesses(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name    string
		shared  func(testing.TB) string
		start   func(testing.TB) *servers.Server
		noRelay string
	}{
		{name: "PostgreSQL", shared: servers.PostgreSQL, start: startPostgreSQL},
		{name: "MariaDB", shared: servers.MariaDB, start: startMariaDB},
		{name: "MySQL", shared: servers.MySQL, start: startMySQL},
		{name: "SQLite", shared: func(t testing.TB) string {
			return "file://" + filepath.Join(t.TempDir(), "queues.db")
		}, noRelay: "a file has no connection"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.name != "PostgreSQL" {
				servers.Long(t)
			}
			brokersuite.Run(t, brokersuite.Fixture{
				Shared: test.shared, Start: test.start, Prepare: prepareProcess, Lease: lease, NoRelay: test.noRelay,
			})
		})
	}
}

func prepareProcess(t testing.TB, url string) brokersuite.Subscription {
	t.Helper()
	d, dsn, err := database(url)
	if err != nil {
		t.Fatal(err)
	}
	db := d.migrated(t, dsn)
	table := d.table()
	return brokersuite.Subscription{
		SourceURL: url, Publisher: newPublisher(t, d.newBroker(t, db)), Topic: "orders",
		Left: func(ctx context.Context) (n int, err error) {
			err = db.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+table).Scan(&n)
			return n, err
		},
	}
}

// database returns the driver and the DSN for a URL.
func database(url string) (d driver, dsn string, err error) {
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "mysql":
		c, err := servers.MariaDBConfig(url)
		if err != nil {
			return d, "", err
		}
		return firstDriver("mysql"), c.FormatDSN(), nil
	case "file":
		return firstDriver("modernc"), url + "?_pragma=busy_timeout(5000)&_pragma=journal_mode(WAL)", nil
	default:
		return firstDriver("pgx"), url, nil
	}
}

// A sourceWithDatabase also closes the database of its source.
type sourceWithDatabase struct {
	*sqlbroker.Source
	db *sql.DB
}

func (o sourceWithDatabase) Close(ctx context.Context) error {
	return errors.Join(o.Source.Close(ctx), o.db.Close())
}

func openURL(ctx context.Context, url string) (broker.Source, error) {
	d, dsn, err := database(url)
	if err != nil {
		return nil, err
	}
	db, err := sqlstore.Open(d.driver, dsn)
	if err != nil {
		return nil, err
	}
	b, err := sqlbroker.New(db, d.dialect, sqlbroker.Config{})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	s, err := sqlbroker.NewSource(ctx, b, sqlbroker.SourceConfig{Queue: "orders", Lease: lease})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return sourceWithDatabase{s, db}, nil
}
