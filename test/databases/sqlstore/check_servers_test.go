package sqlstore_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The servers in this file are imitated: a real MariaDB or MySQL gets changed statements, so
// that it gives their answers. The package pgxstore_test imitates those like PostgreSQL.

// An imitator is a connector that changes the text of each statement.
type imitator struct {
	driver.Connector
	change func(string) string
}

func (i imitator) Connect(ctx context.Context) (driver.Conn, error) {
	c, err := i.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return imitatorConn{c.(textConn), i.change}, nil
}

type textConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ExecerContext
	driver.QueryerContext
}

type imitatorConn struct {
	textConn
	change func(string) string
}

func (c imitatorConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	return c.textConn.ExecContext(ctx, c.change(text), args)
}

func (c imitatorConn) QueryContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Rows, error) {
	return c.textConn.QueryContext(ctx, c.change(text), args)
}

// Prepare rolls the transaction back without an error if the text says so, as a Galera node can.
func (c imitatorConn) Prepare(text string) (driver.Stmt, error) {
	if strings.Contains(text, "loses a conflict") {
		if _, err := c.textConn.ExecContext(context.Background(), "ROLLBACK", nil); err != nil {
			return nil, err
		}
	}
	return c.textConn.Prepare(text)
}

// imitate opens a database whose statements have each old text replaced by the new one.
func imitate(t *testing.T, url string, oldNew ...string) (*sqlstore.Store, *sql.DB) {
	t.Helper()
	config, err := servers.MariaDBConfig(url)
	if err != nil {
		t.Fatal(err)
	}
	config.InterpolateParams = false
	connector, err := mysql.NewConnector(config)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(sqlstore.Guard(imitator{connector, strings.NewReplacer(oldNew...).Replace}))
	t.Cleanup(func() { db.Close() })
	return sqlstore.New(db, sqlstore.MariaDB, sqlstore.Config{}), db
}

func TestImitatedServersAreRefusedByName(t *testing.T) {
	t.Parallel()
	url := servers.MariaDB(t)
	for want, answers := range map[string][2]string{
		"MariaDB 10.9.8 is too old":    {"10.9.8-MariaDB-log", "mariadb.org binary distribution"},
		"MariaDB 10.6.21 is too old":   {"10.6.21-MariaDB", "Source distribution"},
		"MySQL 5.7.44 is too old":      {"5.7.44-log", "MySQL Community Server (GPL)"},
		"MySQL 8.0.12 is too old":      {"8.0.12", "MySQL Community Server - GPL"},
		"TiDB is not supported":        {"8.0.11-TiDB-v8.5.6", "TiDB Server (Apache License 2.0) Community Edition, MySQL 8.0 compatible"},
		"Dolt is not supported":        {"8.0.33", "Dolt"},
		"SingleStore is not supported": {"5.7.32", "SingleStoreDB source distribution (compatible; MySQL Enterprise & MySQL Commercial)"},
		"OceanBase is not supported":   {"5.7.25-OceanBase_CE-v4.3.5.6", "OceanBase_CE 4.3.5.6"},
	} {
		s, db := imitate(t, url, "VERSION()", "'"+answers[0]+"'", "@@version_comment", "'"+answers[1]+"'")
		for what, err := range map[string]error{"Check": s.Check(t.Context()), "Migrate": s.Migrate(t.Context()), "MigrateTo": whole.SQLOf(s).MigrateTo(t.Context(), 2)} {
			if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s returned %v, want ErrEnvironment with %q", what, err, want)
			}
		}
		var tables int
		if err := db.QueryRow("SELECT COUNT(*) FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()").Scan(&tables); err != nil || tables > 0 {
			t.Fatalf("%s: the database has %d tables; error: %v", want, tables, err)
		}
	}
}

// Since MariaDB 12, read_only is one of four words. Aurora's readers have innodb_read_only.
func TestReadOnlyAsAWord(t *testing.T) {
	t.Parallel()
	url := servers.MariaDB(t)
	if s, _ := imitate(t, url); s.Migrate(t.Context()) != nil {
		t.Fatal("can't migrate")
	}
	for _, c := range []struct{ variable, value string }{
		{"read_only", "'OFF'"}, {"read_only", "0"},
		{"read_only", "1"}, {"read_only", "'ON'"}, {"read_only", "'NO_LOCK'"}, {"read_only", "'NO_LOCK_NO_ADMIN'"}, {"innodb_read_only", "1"},
	} {
		s, _ := imitate(t, url, "@@"+c.variable, c.value)
		err := s.Check(t.Context())
		refused := errors.Is(err, yekbar.ErrEnvironment) && strings.Contains(err.Error(), "connect to the primary")
		if writable := c.value == "'OFF'" || c.value == "0"; writable && err != nil || !writable && !refused {
			t.Errorf("%s is %s: Check returned %v", c.variable, c.value, err)
		}
	}
}

// Percona XtraDB Cluster is MySQL with Galera. It has no global wsrep_on, and refuses GET_LOCK.
func TestImitatedPerconaCluster(t *testing.T) {
	t.Parallel()
	url := servers.MySQL(t)
	node := func(options string) (*sqlstore.Store, *sql.DB) {
		return imitate(t, url,
			"SHOW GLOBAL VARIABLES WHERE Variable_name IN ('wsrep",
			"SELECT * FROM (SELECT 'wsrep_provider' AS Variable_name, '/usr/lib64/galera4/libgalera_smm.so') v WHERE Variable_name IN ('wsrep",
			"SESSION wsrep_sync_wait", "@sync_wait", "@@wsrep_sync_wait", "COALESCE(@sync_wait, 0)",
			"@@wsrep_on", "1", "@@wsrep_provider_options", "'"+options+"'",
			"GET_LOCK", "PROHIBITED", "RELEASE_LOCK", "PROHIBITED")
	}
	s, db := node("pc.ignore_sb = false")
	db.SetMaxOpenConns(1)
	if err := errors.Join(s.Migrate(t.Context()), s.Check(t.Context())); err != nil {
		t.Fatal(err)
	}
	var waits sql.NullInt64
	if err := db.QueryRow("SELECT @sync_wait").Scan(&waits); waits.Int64 != 1 {
		t.Errorf("wsrep_sync_wait is %v, want 1; error: %v", waits, err)
	}
	run := func(comment string) error {
		return s.InTx(t.Context(), func(ctx context.Context, tx *sql.Tx) error {
			return tx.QueryRowContext(ctx, "SELECT ? /* "+comment+" */", 1).Scan(new(int))
		})
	}
	if err := run("has no conflict"); err != nil {
		t.Error(err)
	}
	if err := run("loses a conflict"); !errors.Is(err, yekbar.ErrTransient) {
		t.Errorf("a transaction that was rolled back without an error got %v, want ErrTransient", err)
	}
	s, _ = node("pc.ignore_sb = true")
	if err := s.Check(t.Context()); !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), "pc.ignore_sb") {
		t.Errorf("Check returned %v, want an error about pc.ignore_sb", err)
	}
}
