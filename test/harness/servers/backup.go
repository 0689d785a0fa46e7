package servers

import (
	"cmp"
	"database/sql"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

// A Backup is a dump of a database, or a copy of an SQLite file.
type Backup struct{ file string }

// Dump backs a database up as an operator would: with pg_dump, with mariadb-dump, or by
// copying the files of a URL like sqlite:PATH. Nobody may write to those files meanwhile.
func Dump(t testing.TB, database string) Backup {
	t.Helper()
	b := Backup{filepath.Join(t.TempDir(), "backup")}
	switch u := databaseURL(t, database); u.Scheme {
	case "sqlite":
		copySQLite(t, cmp.Or(u.Opaque, u.Path), b.file)
	case "mysql", "mariadb":
		runMariaDBClient(t, u, "mariadb-dump", "--single-transaction", "--routines", "--hex-blob", "--result-file="+b.file, u.Path[1:])
	default:
		runPostgreSQLClient(t, u, "pg_dump", "--no-sync", "--file="+b.file)
	}
	return b
}

// DumpSchema backs up the tables of a PostgreSQL database without their rows.
func DumpSchema(t testing.TB, database string) Backup {
	t.Helper()
	b := Backup{filepath.Join(t.TempDir(), "schema")}
	runPostgreSQLClient(t, databaseURL(t, database), "pg_dump", "--no-sync", "--schema-only", "--file="+b.file)
	return b
}

// Restore replaces a database with the backup. That may be the original, or another one
// of its kind. A server's sessions in it are ended. An SQLite file must be closed.
func (b Backup) Restore(t testing.TB, database string) {
	t.Helper()
	u := databaseURL(t, database)
	server, name := *u, strings.TrimPrefix(u.Path, "/")
	switch u.Scheme {
	case "sqlite":
		copySQLite(t, b.file, cmp.Or(u.Opaque, u.Path))
	case "mysql", "mariadb":
		need(t, withMariaDB(t.Context(), database, func(db *sql.Conn) error { return dropMariaDB(t.Context(), db, name) }))
		runMariaDBClient(t, u, "mariadb", "--execute=CREATE DATABASE "+name)
		runMariaDBClient(t, u, "mariadb", "--abort-source-on-error", "--execute=source "+b.file, name)
	default:
		server.Path = "/postgres"
		runPostgreSQLClient(t, &server, "psql", "--no-psqlrc", "--command=DROP DATABASE "+name+" WITH (FORCE)", "--command=CREATE DATABASE "+name)
		runPostgreSQLClient(t, u, "psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", "--single-transaction", "--file="+b.file)
	}
}

func databaseURL(t testing.TB, database string) *url.URL {
	t.Helper()
	u, err := url.Parse(database)
	if err != nil || u.Scheme != "sqlite" {
		u, err = parseURL(database, "postgres", "postgresql", "mysql", "mariadb")
	}
	need(t, err)
	return u
}

// copySQLite also replaces the files beside a database, which can hold its last commits.
// Another process copies: closing a file here would release the locks of this one's connections.
func copySQLite(t testing.TB, from, to string) {
	t.Helper()
	for _, suffix := range []string{"", "-wal", "-shm", "-journal"} {
		need(t, os.RemoveAll(to+suffix))
		if _, err := os.Stat(from + suffix); suffix != "" && errors.Is(err, fs.ErrNotExist) {
			continue
		}
		need(t, finish(exec.Command("cp", from+suffix, to+suffix), initBound))
	}
}

// RunPostgreSQLClient runs a program such as pg_dump, pg_restore or psql on a database.
func RunPostgreSQLClient(t testing.TB, database, name string, args ...string) {
	t.Helper()
	runPostgreSQLClient(t, databaseURL(t, database), name, args...)
}

// runPostgreSQLClient takes the program of the server's version. An older pg_dump refuses
// the server, and a newer one writes SQL that the server doesn't know.
func runPostgreSQLClient(t testing.TB, u *url.URL, name string, args ...string) {
	t.Helper()
	bare := *u
	bare.RawQuery = "sslmode=" + cmp.Or(u.Query().Get("sslmode"), "prefer") // libpq refuses the options of pgx
	conn, err := pgx.Connect(t.Context(), bare.String())
	need(t, err)
	major, _, _ := strings.Cut(conn.PgConn().ParameterStatus("server_version"), ".")
	need(t, conn.Close(t.Context()))

	program, err := findPostgreSQL("")
	need(t, err)
	version, err := exec.Command(program, "--version").Output()
	need(t, err)
	if !strings.Contains(string(version), "(PostgreSQL) "+major+".") {
		program, err = findPostgreSQL(major)
		need(t, err)
	}
	password, _ := u.User.Password()
	bare.User = url.User(u.User.Username())
	cmd := exec.Command(filepath.Join(filepath.Dir(program), name), append(args, "--dbname="+bare.String())...)
	cmd.Env = append(cmd.Environ(), "PGPASSWORD="+password)
	need(t, finish(cmd, initBound))
}

func runMariaDBClient(t testing.TB, u *url.URL, name string, args ...string) {
	t.Helper()
	program, ok := find(name, mysqlFolders...)
	if !ok {
		need(t, &MissingError{Kind: Kind(name), What: "it is not in PATH or the usual folders", Package: "mariadb-client"})
	}
	password, _ := u.User.Password()
	login := []string{"--no-defaults", "--protocol=tcp", "--host=" + u.Hostname(), "--port=" + cmp.Or(u.Port(), "3306"), "--user=" + u.User.Username()}
	cmd := exec.Command(program, append(login, args...)...)
	cmd.Env = append(cmd.Environ(), "MYSQL_PWD="+password)
	need(t, finish(cmd, initBound))
}
