package servers

import (
	"context"
	"errors"
	"net/url"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/test/harness/await"
)

// replicationBound is how long a standby may take to catch up or to be promoted.
const replicationBound = 30 * time.Second

// A Standby is a PostgreSQL server that replicates another one. Replication is
// asynchronous, until a test sets the primary's synchronous_standby_names.
type Standby struct {
	*Server
	primary *Server
}

// StartPostgreSQLStandby starts a standby for this test only. primary comes from
// StartPostgreSQL.
func StartPostgreSQLStandby(t testing.TB, primary *Server, o Options) *Standby {
	t.Helper()
	s := startPlannedFor(t, KindPostgreSQL, func(_ context.Context, f *folder, dir string) (plan, error) {
		program := primary.plan.program
		who, err := unprivileged("postgres")
		if err != nil {
			return plan{}, err
		}
		of, err := parseURL(primary.URL(), "postgres")
		if err != nil {
			return plan{}, err
		}
		password, _ := of.User.Password()
		data := filepath.Join(dir, "data")
		if err := who.mkdir(data); err != nil {
			return plan{}, err
		}
		cmd := who.command(dir, filepath.Join(filepath.Dir(program), "pg_basebackup"), "-D", data, "--write-recovery-conf",
			"--wal-method=stream", "--checkpoint=fast", "--no-sync", "-h", of.Hostname(), "-p", of.Port(), "-U", of.User.Username())
		cmd.Env = append(cmd.Env, "PGPASSWORD="+password)
		if err := finish(cmd, initBound); err != nil {
			return plan{}, err
		}
		return servePostgreSQL(f, program, who, data, password, o)
	})
	return &Standby{s, primary}
}

// Database returns the standby's URL of a database of the primary.
func (s *Standby) Database(t testing.TB, ofPrimary string) string {
	t.Helper()
	of, err := url.Parse(ofPrimary)
	if err != nil {
		t.Fatal("servers: the URL of a test's database can't be parsed")
	}
	here, err := url.Parse(s.URL())
	if err != nil {
		t.Fatal("servers: the URL of a test's database can't be parsed")
	}
	here.Path = of.Path
	return here.String()
}

// CatchUp waits until the standby has everything that the primary has committed so far.
func (s *Standby) CatchUp(t testing.TB) {
	t.Helper()
	var at string
	s.ask(t, s.primary, &at, "SELECT pg_current_wal_lsn()::text")
	s.until(t, "SELECT pg_last_wal_replay_lsn() >= '"+at+"'::pg_lsn")
}

// Cut ends the replication: the standby never gets later commits of the primary.
// Pausing the replay would not be enough, because a promotion first replays
// everything that has arrived.
func (s *Standby) Cut(t testing.TB) {
	t.Helper()
	var done bool
	s.exec(t, "ALTER SYSTEM SET primary_conninfo = ''")
	s.ask(t, s.Server, &done, "SELECT pg_reload_conf()")
	s.until(t, "SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)")
}

// Promote makes the standby a primary.
func (s *Standby) Promote(t testing.TB) {
	t.Helper()
	var done bool
	s.ask(t, s.Server, &done, "SELECT pg_promote()")
	s.until(t, "SELECT NOT pg_is_in_recovery()")
}

func (s *Standby) until(t testing.TB, question string) {
	t.Helper()
	err := await.Poll(t.Context(), replicationBound, func(ctx context.Context) error {
		var yes bool
		err := queryRow(ctx, s.Server, &yes, question)
		if err == nil && !yes {
			err = errors.New("it still answers no")
		}
		return err
	})
	if err != nil {
		t.Fatalf("the standby, asked %q: %v", question, err)
	}
}

func (s *Standby) ask(t testing.TB, server *Server, answer any, question string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), replicationBound)
	defer cancel()
	if err := queryRow(ctx, server, answer, question); err != nil {
		t.Fatalf("%s: %v", question, err)
	}
}

func (s *Standby) exec(t testing.TB, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), replicationBound)
	defer cancel()
	conn, err := pgx.Connect(ctx, s.URL())
	if err == nil {
		_, err = conn.Exec(ctx, text)
		err = errors.Join(err, conn.Close(ctx))
	}
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}

func queryRow(ctx context.Context, server *Server, answer any, question string) error {
	conn, err := pgx.Connect(ctx, server.URL())
	if err != nil {
		return err
	}
	return errors.Join(conn.QueryRow(ctx, question).Scan(answer), conn.Close(ctx))
}
