package servers

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// The users with all rights on the servers that this package starts.
const (
	superuser = "yekbar"
	// A role named yekbar would put its own tables into Yekbar's schema.
	postgresRole = "tester"
)

// oldestPostgreSQL is the oldest major version that the tests support.
const oldestPostgreSQL = 13

var (
	postgresFolders = []string{
		"/usr/lib/postgresql/[1-9][0-9]/bin", // Debian, Ubuntu
		"/usr/pgsql-[1-9][0-9]/bin",          // RPMs of the PostgreSQL project
		"/usr/libexec/postgresql*",           // Alpine
		"/opt/homebrew/opt/postgresql@*/bin", "/usr/local/opt/postgresql@*/bin",
		"/usr/local/pgsql/bin",
	}
	majorVersion = regexp.MustCompile(`\(PostgreSQL\) ([0-9]+)`)
)

func specPostgreSQL() spec {
	return spec{
		kind: KindPostgreSQL, variable: "YEKBAR_TEST_POSTGRES", example: "postgres://user:password@127.0.0.1:5432/postgres?sslmode=disable",
		installed: func() error { _, err := findPostgreSQL(""); return err },
		plan:      planPostgreSQL,
	}
}

// PostgreSQL returns the URL (postgres://…) of an empty database in the shared
// server. After the test, its connections are closed, and it is emptied for another
// test or dropped.
func PostgreSQL(t testing.TB) string {
	t.Helper()
	return borrow(t, KindPostgreSQL, recycled(KindPostgreSQL))
}

// StartPostgreSQL starts a server for this test only.
func StartPostgreSQL(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindPostgreSQL, o)
}

// Psql returns the path of psql, PostgreSQL's client.
func Psql(t testing.TB) string {
	t.Helper()
	server, err := findPostgreSQL("")
	need(t, err)
	return filepath.Join(filepath.Dir(server), "psql")
}

// findPostgreSQL returns the server's program. initdb is in the same folder.
func findPostgreSQL(version string) (string, error) {
	return locate(KindPostgreSQL, version, postgreSQLIn)
}

func postgreSQLIn(prefix string) (string, error) {
	missing := &MissingError{Kind: KindPostgreSQL, What: "no program postgres in PATH or the usual folders", Package: "postgresql"}
	program, ok := findIn(prefix, "postgres", postgresFolders...)
	if !ok {
		return "", missing
	}
	if err := checkMajor(program, majorVersion, oldestPostgreSQL, missing); err != nil {
		return "", err
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(program), "initdb")); err != nil {
		missing.What = "there is no initdb beside " + program
		return "", missing
	}
	return program, nil
}

func planPostgreSQL(_ context.Context, f *folder, dir string, o Options) (plan, error) {
	program, err := findPostgreSQL(o.Version)
	if o.Language != "" { // the builds of conda-forge have no translations
		program, err = postgreSQLIn("")
	}
	if err != nil {
		return plan{}, err
	}
	who, err := unprivileged("postgres")
	if err != nil {
		return plan{}, err
	}
	template, err := initPostgreSQL(f, program, who)
	if err != nil {
		return plan{}, err
	}
	password, err := os.ReadFile(filepath.Join(template, "password"))
	if err != nil {
		return plan{}, err
	}
	data := filepath.Join(dir, "data")
	if err := copyTree(filepath.Join(template, "data"), data); err != nil {
		return plan{}, err
	}
	return servePostgreSQL(f, program, who, data, string(password), o)
}

// servePostgreSQL plans a server with existing data.
func servePostgreSQL(f *folder, program string, who account, data, password string, o Options) (plan, error) {
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	settings := map[string]string{
		"listen_addresses":        "127.0.0.1",
		"port":                    strconv.Itoa(port),
		"unix_socket_directories": "", // no socket, because its path may be too long
		"max_connections":         "400",
		// Yekbar never prepares transactions. With 0 the server refuses PREPARE
		// TRANSACTION.
		"max_prepared_transactions": "0",
		"shared_buffers":            "64MB",
		// Keep it in the data folder, so that a killed server leaves nothing in /dev/shm.
		"dynamic_shared_memory_type": "mmap",
		"log_line_prefix":            "%m [%p] ",
		"lc_messages":                "C",
	}
	if !o.Fsync {
		settings["fsync"] = "off"
		settings["full_page_writes"] = "off"
	}
	p := plan{
		account: who,
		program: program,
		stop:    []stopStep{{syscall.SIGINT, 15 * time.Second}, {syscall.SIGQUIT, 5 * time.Second}},
		// SIGQUIT is the immediate shutdown, which also ends the child processes.
		parentDeath: syscall.SIGQUIT,
		removed:     func() error { return removeSharedMemory(data) },
	}
	if o.Language != "" {
		locale, env, err := serverLocale(f, o.Language)
		if err != nil {
			return plan{}, err
		}
		settings["lc_messages"] = locale + ".UTF-8"
		p.env = append(p.env, env...)
	}
	maps.Copy(settings, o.Settings)
	p.args = []string{"-D", data}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		p.args = append(p.args, "-c", name+"="+settings[name])
	}
	p.url = (&url.URL{
		Scheme:   "postgres",
		User:     url.UserPassword(postgresRole, password),
		Host:     fmt.Sprintf("127.0.0.1:%d", port),
		Path:     "/postgres",
		RawQuery: "sslmode=disable",
	}).String()
	p.ready = func(ctx context.Context) error { return pingPostgreSQL(ctx, p.url) }
	return p, nil
}

func initPostgreSQL(f *folder, program string, who account) (string, error) {
	key, err := programKey(program)
	if err != nil {
		return "", err
	}
	return f.template(KindPostgreSQL, fmt.Sprintf("%s %d 5", key, who.uid), func(dir string) error {
		password := secret()
		data := filepath.Join(dir, "data")
		handed := filepath.Join(dir, "initdb-password")
		verifier, err := scramVerifier(password)
		if err != nil {
			return err
		}
		if err := errors.Join(who.mkdir(data), who.writeFile(handed, password),
			os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600)); err != nil {
			return err
		}
		cmd := who.command(dir, filepath.Join(filepath.Dir(program), "initdb"),
			"-D", data, "-U", postgresRole, "--pwfile", handed, "--auth=scram-sha-256",
			"--locale=C", "--encoding=UTF8", "--no-sync")
		if err := errors.Join(finish(cmd, initBound), os.Remove(handed)); err != nil {
			return err
		}
		// Not through initdb: that of version 13 cuts a password after 99 bytes.
		cmd = who.command(dir, program, "--single", "-F", "-D", data, "postgres")
		cmd.Stdin = strings.NewReader("ALTER ROLE " + postgresRole + " PASSWORD '" + verifier + "'\n")
		return finish(cmd, initBound)
	})
}

// scramVerifier returns what PostgreSQL stores for a password (RFC 5803). It has
// fewer iterations than the usual 4,096, which protect weak passwords and cost each
// connection time. This password is random, and the tests connect many thousands of
// times.
func scramVerifier(password string) (string, error) {
	const iterations = 1000 // the fewest that lib/pq accepts
	salt := make([]byte, 16)
	if _, err := rand.Read(salt); err != nil {
		return "", err
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	keyed := func(text string) []byte {
		h := hmac.New(sha256.New, salted)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	stored := sha256.Sum256(keyed("Client Key"))
	b64 := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$%d:%s$%s:%s", iterations, b64(salt), b64(stored[:]), b64(keyed("Server Key"))), nil
}

func pingPostgreSQL(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	return errors.Join(conn.PgConn().Exec(ctx, "SELECT 1").Close(), conn.Close(ctx))
}

// createPostgreSQL creates a database. It returns its URL and a function that drops
// it. It uses the simple protocol, which works behind a pooler in transaction mode
// too.
func createPostgreSQL(ctx context.Context, admin, name string) (string, func(context.Context) error, error) {
	u, err := parseURL(admin, "postgres", "postgresql")
	if err != nil {
		return "", nil, err
	}
	run := func(ctx context.Context, sql string) error {
		conn, err := pgx.Connect(ctx, admin)
		if err != nil {
			return err
		}
		return errors.Join(conn.PgConn().Exec(ctx, sql).Close(), conn.Close(ctx))
	}
	if err := run(ctx, "CREATE DATABASE "+name); err != nil {
		return "", nil, err
	}
	u.Path = "/" + name
	drop := func(ctx context.Context) error {
		return run(ctx, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)")
	}
	return u.String(), drop, nil
}

// parseURL parses a URL. Its error doesn't contain the URL, which may have a
// password; that of net/url would.
func parseURL(text string, schemes ...string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || !slices.Contains(schemes, u.Scheme) {
		return nil, fmt.Errorf("want a URL like %s://user:password@host:port/database", strings.Join(schemes, ":// or "))
	}
	return u, nil
}
