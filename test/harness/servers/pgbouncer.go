package servers

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

func specPgBouncer() spec {
	return spec{
		kind: KindPgBouncer, variable: "YEKBAR_TEST_PGBOUNCER", example: "postgres://user:password@127.0.0.1:6432/postgres?sslmode=disable",
		installed: func() error { _, err := findPgBouncer(); return err },
		plan:      planPgBouncer,
	}
}

// PgBouncer returns the URL of an empty database behind a connection pooler in
// transaction mode.
func PgBouncer(t testing.TB) string {
	t.Helper()
	return borrow(t, KindPgBouncer, recycled(KindPgBouncer))
}

// StartPgBouncer starts a pooler for this test only, in front of o.Upstream.
func StartPgBouncer(t testing.TB, o Options) *Server {
	t.Helper()
	return startFor(t, KindPgBouncer, o)
}

func findPgBouncer() (string, error) {
	program, ok := find("pgbouncer", "/usr/sbin", "/usr/bin", "/usr/local/bin", "/opt/homebrew/bin")
	if !ok {
		return "", &MissingError{Kind: KindPgBouncer, What: "no program pgbouncer in PATH or the usual folders", Package: "pgbouncer"}
	}
	return program, nil
}

func planPgBouncer(_ context.Context, _ *folder, dir string, o Options) (plan, error) {
	program, err := findPgBouncer()
	if err != nil {
		return plan{}, err
	}
	if o.Language != "" {
		return plan{}, errors.New("servers: PgBouncer has messages in English only, so leave Options.Language empty")
	}
	who, err := unprivileged("postgres")
	if err != nil {
		return plan{}, err
	}
	upstream, err := parseURL(o.Upstream, "postgres", "postgresql")
	if err != nil {
		return plan{}, fmt.Errorf("servers: Options.Upstream of PgBouncer: %w", err)
	}
	upstreamPort := upstream.Port()
	if upstreamPort == "" {
		upstreamPort = "5432"
	}
	port, err := FreePort()
	if err != nil {
		return plan{}, err
	}
	home := filepath.Join(dir, "data")
	config, users := filepath.Join(home, "pgbouncer.ini"), filepath.Join(home, "users.txt")
	settings := map[string]string{
		"listen_addr":     "127.0.0.1",
		"listen_port":     strconv.Itoa(port),
		"unix_socket_dir": "", // no socket, because its path may be too long
		"pool_mode":       "transaction",
		"auth_type":       "scram-sha-256",
		"auth_file":       users,
		"admin_users":     upstream.User.Username(),
		"max_client_conn": "500",
		// Each database has its own pool, and all tests share the server's 400 connections.
		"default_pool_size": "20",
		// After a database was dropped, notice its lost connections soon.
		"server_login_retry": "1",
		// lib/pq and JDBC always send this parameter, so users set this in production too.
		"ignore_startup_parameters": "extra_float_digits",
	}
	maps.Copy(settings, o.Settings)
	var ini strings.Builder
	fmt.Fprintf(&ini, "[databases]\n* = host=%s port=%s\n\n[pgbouncer]\n", upstream.Hostname(), upstreamPort)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&ini, "%s = %s\n", name, settings[name])
	}
	password, _ := upstream.User.Password()
	quote := func(s string) string { return `"` + strings.ReplaceAll(s, `"`, `""`) + `"` }
	if err := errors.Join(who.mkdir(home), who.writeFile(config, ini.String()),
		who.writeFile(users, quote(upstream.User.Username())+" "+quote(password)+"\n")); err != nil {
		return plan{}, err
	}
	p := plan{
		account: who, program: program, args: []string{config},
		// Since version 1.23 SIGTERM waits for the clients. Earlier versions end at once.
		stop:        []stopStep{{syscall.SIGTERM, 2 * time.Second}},
		parentDeath: killSignal,
	}
	p.url = (&url.URL{
		Scheme:   "postgres",
		User:     upstream.User,
		Host:     fmt.Sprintf("127.0.0.1:%d", port),
		Path:     "/postgres",
		RawQuery: "sslmode=disable",
	}).String()
	p.ready = func(ctx context.Context) error { return pingPostgreSQL(ctx, p.url) }
	return p, nil
}
