package servers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
)

var mysqlFolders = []string{
	"/usr/sbin", "/usr/libexec", "/usr/local/sbin", "/usr/local/libexec",
	"/usr/local/mysql/bin", "/opt/homebrew/opt/mariadb*/bin", "/opt/homebrew/opt/mysql*/bin",
}

// A mysqlServer is an installed MariaDB or MySQL.
type mysqlServer struct {
	program string
	install string // the program mariadb-install-db; empty for MySQL, which initialises its own data
}

func specMariaDB() spec {
	return spec{
		kind: KindMariaDB, variable: "YEKBAR_TEST_MARIADB", example: "mysql://user:password@127.0.0.1:3306/",
		installed: func() error { _, err := findMariaDB(); return err },
		plan:      planMariaDB,
	}
}

func specMySQL() spec {
	return spec{
		kind: KindMySQL, variable: "YEKBAR_TEST_MYSQL", example: "mysql://user:password@127.0.0.1:3306/",
		installed: func() error { _, err := locate(KindMySQL, "", mySQLIn); return err },
		plan: func(_ context.Context, f *folder, dir string, o Options) (plan, error) {
			server, err := locate(KindMySQL, o.Version, mySQLIn)
			if err != nil {
				return plan{}, err
			}
			return server.plan(f, dir, o)
		},
	}
}

// MySQL is like MariaDB, for the shared MySQL server.
func MySQL(t testing.TB) string {
	t.Helper()
	return borrow(t, KindMySQL, fresh(createMariaDB))
}

// StartMySQL starts a server for this test only.
func StartMySQL(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindMySQL, o)
}

// EachStrictMySQL runs a long test on MySQL 8.4 and on the newest one, with the settings of
// hosted servers: GTIDs, a primary key in every table, and only InnoDB. On the newest one,
// a table without a primary key gets an invisible one, so 8.4 is the one that refuses it.
func EachStrictMySQL(t *testing.T, run func(*testing.T, *Server)) {
	Long(t)
	for version, invisibleKeys := range map[string]string{"8.4": "OFF", Newest: "ON"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			run(t, StartMySQL(t, Options{Version: version, Steady: true, Settings: map[string]string{
				"log-bin": "binlog", "sync-binlog": "0", "gtid-mode": "ON", "enforce-gtid-consistency": "ON",
				"sql-require-primary-key": "ON", "sql-generate-invisible-primary-key": invisibleKeys,
				"disabled-storage-engines": "MyISAM,MEMORY,ARCHIVE,BLACKHOLE,FEDERATED",
			}}))
		})
	}
}

func mySQLIn(prefix string) (mysqlServer, error) {
	if program, ok := findIn(prefix, "mysqld", mysqlFolders...); ok {
		if mariaDB, err := isMariaDB(program); err != nil || !mariaDB {
			return mysqlServer{program: program}, err
		}
	}
	return mysqlServer{}, &MissingError{Kind: KindMySQL, What: "no program mysqld of MySQL in PATH or the usual folders"}
}

func isMariaDB(program string) (bool, error) {
	out, err := exec.Command(program, "--no-defaults", "--version").Output()
	if err != nil {
		return false, fmt.Errorf("%s --version: %w", program, err)
	}
	return strings.Contains(string(out), "MariaDB"), nil
}

// MariaDB returns the URL (mysql://…) of a new database in the shared server. If
// only MySQL is installed, it is a MySQL server. MariaDBConfig makes the driver's
// configuration from the URL.
func MariaDB(t testing.TB) string {
	t.Helper()
	return borrow(t, KindMariaDB, fresh(createMariaDB))
}

// StartMariaDB starts a server for this test only.
func StartMariaDB(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindMariaDB, o)
}

func findMariaDB() (mysqlServer, error) {
	missing := &MissingError{Kind: KindMariaDB, What: "no program mariadbd or mysqld in PATH or the usual folders", Package: "mariadb-server"}
	program, ok := find("mariadbd", mysqlFolders...)
	if !ok {
		program, ok = find("mysqld", mysqlFolders...)
	}
	if !ok {
		return mysqlServer{}, missing
	}
	if mariaDB, err := isMariaDB(program); err != nil || !mariaDB {
		return mysqlServer{program: program}, err
	}
	install, ok := find("mariadb-install-db", "/usr/bin", filepath.Dir(program), filepath.Join(filepath.Dir(program), "../scripts"))
	if !ok {
		missing.What = "there is no mariadb-install-db for " + program
		return mysqlServer{}, missing
	}
	return mysqlServer{program: program, install: install}, nil
}

// mysqlSizes keep a server small. They must be the same when the data is
// initialised and when the server runs.
var mysqlSizes = map[string]string{
	// With "loose-", a server ignores an option that it doesn't have.
	"loose-innodb-log-file-size":     "16M",
	"loose-innodb-redo-log-capacity": "32M",
	"innodb-buffer-pool-size":        "64M",
	"loose-mysqlx":                   "OFF", // MySQL's X plugin would listen on all addresses
}

// mysqlQuick is for a server that nobody kills. Tests spend most of its time on creating
// and dropping tables, and these settings halve that.
var mysqlQuick = map[string]string{
	"loose-innodb-file-per-table":     "OFF",
	"loose-innodb-flush-method":       "nosync",
	"loose-innodb-log-writer-threads": "OFF",
	"loose-debug-no-sync":             "",
	"innodb-doublewrite":              "OFF",
}

func planMariaDB(_ context.Context, f *folder, dir string, o Options) (plan, error) {
	server, err := findMariaDB()
	if err != nil {
		return plan{}, err
	}
	return server.plan(f, dir, o)
}

func (server mysqlServer) plan(f *folder, dir string, o Options) (plan, error) {
	who, err := unprivileged("mysql")
	if err != nil {
		return plan{}, err
	}
	template, err := initMariaDB(f, server, who)
	if err != nil {
		return plan{}, err
	}
	password, err := os.ReadFile(filepath.Join(template, "password"))
	if err != nil {
		return plan{}, err
	}
	data, first, tmp := filepath.Join(dir, "data"), filepath.Join(dir, "first.sql"), filepath.Join(dir, "tmp")
	if err := who.mkdir(tmp); err != nil {
		return plan{}, err
	}
	if err := copyTree(filepath.Join(template, "data"), data); err != nil {
		return plan{}, err
	}
	user := "'" + superuser + "'@'%'"
	if err := who.writeFile(first, fmt.Sprintf(`CREATE USER IF NOT EXISTS %s IDENTIFIED BY '%s';
GRANT ALL PRIVILEGES ON *.* TO %s WITH GRANT OPTION;
CREATE DATABASE IF NOT EXISTS yekbar;
`, user, password, user)); err != nil {
		return plan{}, err
	}
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	settings := maps.Clone(mysqlSizes)
	maps.Copy(settings, map[string]string{
		"datadir":           data,
		"tmpdir":            tmp, // not a shared folder: a starting server deletes all temporary tables in it
		"bind-address":      "127.0.0.1",
		"port":              strconv.Itoa(port),
		"socket":            "server.sock", // relative to the data folder, because a full path may be too long
		"pid-file":          "server.pid",
		"init-file":         first,
		"skip-name-resolve": "1",
		"max-connections":   "400",
		// This is Debian's setting. The collation ignores case and accents.
		"character-set-server": "utf8mb4",
		"collation-server":     "utf8mb4_general_ci",
		"lc-messages":          "en_US",
	})
	if _, wanted := o.Settings["log-bin"]; !wanted {
		settings["skip-log-bin"] = ""
	}
	if o.Steady && !o.Fsync {
		maps.Copy(settings, mysqlQuick)
	}
	if o.Fsync {
		settings["innodb-flush-log-at-trx-commit"] = "1"
	} else {
		settings["innodb-flush-log-at-trx-commit"] = "2" // write the log at COMMIT, and sync it once a second
	}
	if o.Language != "" {
		locale, ok := languages[o.Language]
		if !ok {
			return plan{}, fmt.Errorf("servers: no locale for language %q", o.Language)
		}
		settings["lc-messages"] = locale
		if server.install == "" { // MySQL of conda-forge doesn't find its translations
			settings["lc-messages-dir"] = filepath.Join(filepath.Dir(server.program), "..", "share", "mysql")
		}
	}
	maps.Copy(settings, o.Settings)
	p := plan{
		account:     who,
		program:     server.program,
		args:        mysqlArgs(settings),
		stop:        []stopStep{{syscall.SIGTERM, 20 * time.Second}},
		parentDeath: killSignal,
	}
	p.url = (&url.URL{
		Scheme: "mysql",
		User:   url.UserPassword(superuser, string(password)),
		Host:   fmt.Sprintf("127.0.0.1:%d", port),
		Path:   "/yekbar",
	}).String()
	p.ready = func(ctx context.Context) error {
		return withMariaDB(ctx, p.url, func(db *sql.Conn) error { return db.PingContext(ctx) })
	}
	return p, nil
}

// mysqlArgs returns options as arguments. --no-defaults must be the first.
func mysqlArgs(settings map[string]string) []string {
	args := []string{"--no-defaults"}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if value := settings[name]; value == "" {
			args = append(args, "--"+name)
		} else {
			args = append(args, "--"+name+"="+value)
		}
	}
	return args
}

func initMariaDB(f *folder, server mysqlServer, who account) (string, error) {
	key, err := programKey(server.program)
	if err != nil {
		return "", err
	}
	return f.template(KindMariaDB, fmt.Sprintf("%s %d 1", key, who.uid), func(dir string) error {
		data := filepath.Join(dir, "data")
		if err := errors.Join(who.mkdir(data),
			os.WriteFile(filepath.Join(dir, "password"), []byte(secret()), 0o600)); err != nil {
			return err
		}
		settings := maps.Clone(mysqlSizes)
		settings["datadir"] = data
		program := server.install
		if program == "" {
			program = server.program
			settings["initialize-insecure"] = "" // root can then log in through the socket only
		} else {
			settings["auth-root-authentication-method"] = "socket"
			settings["skip-name-resolve"], settings["skip-test-db"] = "", ""
		}
		cmd := who.command(dir, program, mysqlArgs(settings)...)
		temp := filepath.Join(dir, "tmp")
		if err := who.mkdir(temp); err != nil {
			return err
		}
		cmd.Env = append(cmd.Env, "TMPDIR="+temp)
		return errors.Join(finish(cmd, initBound), os.RemoveAll(temp))
	})
}

// MariaDBConfig turns a mysql:// URL, as MariaDB returns it, into a configuration for the
// driver. Its FormatDSN returns the DSN.
func MariaDBConfig(mysqlURL string) (*mysql.Config, error) {
	u, err := parseURL(mysqlURL, "mysql", "mariadb")
	if err != nil {
		return nil, err
	}
	c := mysql.NewConfig()
	c.Net, c.Addr = "tcp", u.Host
	if u.Port() == "" {
		c.Addr = u.Host + ":3306"
	}
	c.User = u.User.Username()
	c.Passwd, _ = u.User.Password()
	c.DBName = strings.TrimPrefix(u.Path, "/")
	c.Timeout = 5 * time.Second
	return c, nil
}

func withMariaDB(ctx context.Context, mysqlURL string, use func(*sql.Conn) error) error {
	c, err := MariaDBConfig(mysqlURL)
	if err != nil {
		return err
	}
	c.Logger = &mysql.NopLogger{} // the driver would log each refused connection, which its error reports too
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	conn, err := db.Conn(ctx)
	if err != nil {
		return errors.Join(err, db.Close())
	}
	return errors.Join(use(conn), conn.Close(), db.Close())
}

// createMariaDB creates a database. It returns its URL and a function that drops it.
func createMariaDB(ctx context.Context, admin, name string) (string, func(context.Context) error, error) {
	u, err := parseURL(admin, "mysql", "mariadb")
	if err != nil {
		return "", nil, err
	}
	err = withMariaDB(ctx, admin, func(db *sql.Conn) error {
		_, err := db.ExecContext(ctx, "CREATE DATABASE "+name)
		return err
	})
	if err != nil {
		return "", nil, err
	}
	u.Path = "/" + name
	drop := func(ctx context.Context) error {
		return withMariaDB(ctx, admin, func(db *sql.Conn) error {
			return dropMariaDB(ctx, db, name)
		})
	}
	return u.String(), drop, nil
}

// dropMariaDB ends the sessions in the database and then drops it. Otherwise DROP
// would wait for their transactions.
func dropMariaDB(ctx context.Context, db *sql.Conn, name string) error {
	if err := KillMariaDBSessions(ctx, db, name); err != nil {
		return err
	}
	_, err := db.ExecContext(ctx, "DROP DATABASE IF EXISTS "+name)
	return err
}

// KillMariaDBSessions ends the sessions in a database of MariaDB or MySQL, except that of db.
func KillMariaDBSessions(ctx context.Context, db *sql.Conn, database string) error {
	ids, err := otherSessions(ctx, db, database)
	if err != nil {
		return err
	}
	const noSuchThread = 1094
	for _, id := range ids {
		var refused *mysql.MySQLError
		_, err := db.ExecContext(ctx, "KILL "+id)
		if err != nil && !(errors.As(err, &refused) && refused.Number == noSuchThread) {
			return err
		}
	}
	return nil
}

// otherSessions returns the IDs of the sessions in a database, except that of db.
func otherSessions(ctx context.Context, db *sql.Conn, database string) (ids []string, err error) {
	var own string
	if err := db.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&own); err != nil {
		return nil, err
	}

	// On MySQL 9, information_schema.PROCESSLIST fails while any statement has binary bytes.
	sessions, err := queryTexts(ctx, db, "SHOW PROCESSLIST")
	if err != nil {
		return nil, err
	}
	const idColumn, databaseColumn = 0, 3
	for _, session := range sessions {
		if id := session[idColumn].String; id != own && session[databaseColumn].String == database {
			ids = append(ids, id)
		}
	}
	return ids, nil
}
