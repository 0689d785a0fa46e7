package endtoend

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	rows        = 10_000 // rows in the table that messages change
	concurrency = 32     // handlers of a worker, and clients of pgbench
)

// A database is the PostgreSQL database that the messages change.
type database struct {
	url  string
	pool *pgxpool.Pool
}

// newDatabase starts a PostgreSQL with durable commits.
func newDatabase(t testing.TB) *database {
	t.Helper()
	d := &database{url: servers.StartPostgreSQL(t, servers.Options{Fsync: true}).URL()}
	var err error
	if d.pool, err = openPool(t.Context(), d.url); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.pool.Close)
	if err := pgxstore.New(d.pool, pgxstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"CREATE TABLE stock (id int PRIMARY KEY, units bigint NOT NULL) WITH (fillfactor = 50)",
		fmt.Sprintf("INSERT INTO stock SELECT i, 0 FROM generate_series(1, %d) i", rows),
	} {
		if _, err := d.pool.Exec(t.Context(), text); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func openPool(ctx context.Context, url string) (*pgxpool.Pool, error) {
	config, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	config.MaxConns = concurrency + 4 // some for the worker's own queries
	pgxstore.Guard(config)
	return pgxpool.NewWithConfig(ctx, config)
}

// reset empties the tables, so that every measurement begins with the same ones.
func (d *database) reset(ctx context.Context) error {
	for _, text := range []string{"TRUNCATE yekbar.processed_messages", "UPDATE stock SET units = 0 WHERE units <> 0", "VACUUM stock", "CHECKPOINT"} {
		if _, err := d.pool.Exec(ctx, text); err != nil {
			return err
		}
	}
	return nil
}

// took returns an error unless n messages made n claims and each took one unit.
func (d *database) took(ctx context.Context, n int) error {
	var claims, units int
	err := d.pool.QueryRow(ctx, "SELECT (SELECT count(*) FROM yekbar.processed_messages), (SELECT -sum(units) FROM stock)").Scan(&claims, &units)
	if err == nil && (claims != n || units != n) {
		err = fmt.Errorf("%d messages made %d claims and took %d units, want one of each for every message", n, claims, units)
	}
	return err
}

const script = `\set id random(1, %d)
BEGIN;
INSERT INTO yekbar.processed_messages (consumer_name, message_id, state, fingerprint) VALUES ('pgbench', gen_random_uuid()::text, 'applied', '\x01000102030405060708090a0b0c0d0e0f'::bytea);
UPDATE stock SET units = units - 1 WHERE id = :id;
COMMIT;
`

var tps = regexp.MustCompile(`(?m)^tps = ([0-9.]+) \(without initial connection time\)`)

// pgbench returns how many messages a second PostgreSQL's own benchmark program
// does. A message is four statements, as in the reference of "yekbar bench".
func (d *database) pgbench(ctx context.Context, length time.Duration) (float64, error) {
	path, err := findPgbench()
	if err != nil {
		return 0, err
	}
	c, err := pgx.ParseConfig(d.url)
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, path, "--no-vacuum", "--protocol=prepared", "--file=-",
		"--client="+strconv.Itoa(concurrency), "--jobs=2", "--time="+strconv.Itoa(int(length.Seconds())))
	cmd.Env = append(os.Environ(), "PGHOST="+c.Host, "PGPORT="+strconv.Itoa(int(c.Port)), "PGUSER="+c.User,
		"PGPASSWORD="+c.Password, "PGDATABASE="+c.Database)
	cmd.Stdin = strings.NewReader(fmt.Sprintf(script, rows))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("pgbench: %w: %s", err, out)
	}
	found := tps.FindSubmatch(out)
	if found == nil {
		return 0, fmt.Errorf("pgbench printed no rate: %s", out)
	}
	return strconv.ParseFloat(string(found[1]), 64)
}

func findPgbench() (string, error) {
	path, err := exec.LookPath("pgbench")
	if err == nil {
		return path, nil
	}
	// Debian has it in the folder of the server's programs.
	found, err := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench")
	if err != nil || len(found) == 0 {
		return "", errors.New("pgbench is not installed; on Debian install postgresql-contrib, elsewhere add PostgreSQL's bin folder to PATH")
	}
	return slices.Max(found), nil
}
