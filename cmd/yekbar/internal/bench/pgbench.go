package bench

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
	"time"

	"github.com/jackc/pgx/v5"
)

// Reference is the name of the reference on PostgreSQL: pgbench with four
// prepared statements, each with a round trip.
const Reference = "pgbench"

// pgbench returns the contestants that use pgbench, the reference first. If
// pgbench is not installed, it logs that and returns none.
func (w *workload) pgbench(ctx context.Context, clients int, c Config) ([]contestant, error) {
	p, err := findPgbench(ctx, w.pool.Config().ConnConfig)
	if err != nil {
		_, err = fmt.Fprintf(c.Log, "%v; the report will have no ratios\n", err)
		return nil, err
	}
	p.env = append(p.env, w.at.TLSEnvironment()...)
	run := func(begin, end string) func(context.Context) (round, error) {
		return func(ctx context.Context) (round, error) {
			return p.run(ctx, fmt.Sprintf(script, rows, begin, w.claims(), w.stock(), end), clients, c.Time)
		}
	}
	return []contestant{
		{Reference, w.reset, run("", "")},
		{"pgbench, one pipeline", w.reset, run(`\startpipeline`, `\endpipeline`)},
	}, nil
}

const script = `\set id random(1, %d)
%s
BEGIN;
INSERT INTO %s (consumer_name, message_id, state, fingerprint) VALUES ('pgbench', gen_random_uuid()::text, 'applied', '\x01000102030405060708090a0b0c0d0e0f'::bytea);
UPDATE %s SET units = units - 1 WHERE id = :id;
COMMIT;
%s
`

// pgbench is the load generator of PostgreSQL.
type pgbench struct {
	path string
	env  []string
}

func findPgbench(ctx context.Context, c *pgx.ConnConfig) (*pgbench, error) {
	path, err := exec.LookPath("pgbench")
	if err != nil {
		// Debian installs it beside the server, outside PATH.
		found, globErr := filepath.Glob("/usr/lib/postgresql/*/bin/pgbench")
		if globErr != nil || len(found) == 0 {
			return nil, errors.New("pgbench is not installed (Debian: postgresql-contrib; else PostgreSQL's bin folder belongs in PATH)")
		}
		path = slices.Max(found)
	}
	if err := exec.CommandContext(ctx, path, "--version").Run(); err != nil {
		return nil, fmt.Errorf("%s --version: %w", path, err)
	}
	// Not as arguments, which other users can read.
	env := append(os.Environ(), "PGHOST="+c.Host, "PGPORT="+strconv.Itoa(int(c.Port)), "PGUSER="+c.User,
		"PGPASSWORD="+c.Password, "PGDATABASE="+c.Database)
	return &pgbench{path: path, env: env}, nil
}

var tps = regexp.MustCompile(`(?m)^tps = ([0-9.]+) \(without initial connection time\)`)

func (p *pgbench) run(ctx context.Context, sql string, clients int, d time.Duration) (round, error) {
	seconds := strconv.Itoa(max(1, int(d.Round(time.Second).Seconds())))
	cmd := exec.CommandContext(ctx, p.path, "--no-vacuum", "--protocol=prepared", "--file=-",
		"--client="+strconv.Itoa(clients), "--jobs=2", "--time="+seconds)
	cmd.Env = p.env
	cmd.Stdin = strings.NewReader(sql)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return round{}, fmt.Errorf("pgbench: %w: %s", err, strings.TrimSpace(string(out)))
	}
	m := tps.FindSubmatch(out)
	if m == nil {
		return round{}, fmt.Errorf("pgbench printed no rate: %s", strings.TrimSpace(string(out)))
	}
	rate, err := strconv.ParseFloat(string(m[1]), 64)
	return round{rate: rate}, err
}
