package released

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/dbadmin"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/internal/sql/sqltext"
	"github.com/yekbar-go/yekbar/internal/storage/tablerepair"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/databases/released/shop"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A site is a database with the tables of an older version, which is to be migrated.
type site struct {
	*testing.T
	driver   drivers.Driver
	dialect  schema.Dialect
	url, dsn string
	db       *sql.DB         // for the test's own statements
	store    *sqlstore.Store // has a pool of one connection
}

func newSite(t *testing.T, d drivers.Driver, version int) *site {
	t.Helper()
	s := siteAt(t, d, "")
	s.exec(shop.Table) // first: a user called yekbar would later create it in Yekbar's schema
	must.Succeed(s, whole.SQLOf(s.store).MigrateTo(t.Context(), version))
	return s
}

// siteAt connects to the database with this URL, or to a new one.
func siteAt(t *testing.T, d drivers.Driver, address string) *site {
	s := &site{T: t, driver: d, dialect: d.Dialect, url: address}
	if d.URL == nil {
		s.dsn = d.DSN(t)
		file, _, _ := strings.Cut(strings.TrimPrefix(s.dsn, "file:"), "?")
		s.url = "sqlite:" + file
	} else {
		if s.url == "" {
			s.url = d.URL(t)
		}
		s.dsn = d.On(func(testing.TB) string { return s.url }).DSN(t)
	}
	s.db = d.Open(t, s.dsn, true)
	s.store = s.newStore()
	return s
}

func (s *site) newStore() *sqlstore.Store {
	db := s.driver.Open(s.T, s.dsn, true)
	db.SetMaxOpenConns(1)
	return sqlstore.New(db, s.driver.Dialect, sqlstore.Config{})
}

// asClerk returns the site as a new user sees it, who has rights to the tables that exist now.
func (s *site) asClerk(version int) *site {
	s.Helper()
	user, password := servers.UniqueName("clerk"), servers.UniqueName("s")
	drop := []string{"DROP USER " + user}
	if s.dialect == schema.PostgreSQL {
		s.exec("CREATE ROLE "+user+" LOGIN PASSWORD '"+password+"'", "GRANT USAGE ON SCHEMA yekbar, public TO "+user)
		drop = append([]string{"DROP OWNED BY " + user}, drop...)
	} else {
		s.exec("CREATE USER " + user + " IDENTIFIED BY '" + password + "'")
	}
	s.Cleanup(func() {
		for _, text := range drop {
			if _, err := s.db.ExecContext(context.Background(), text); err != nil {
				s.Error(err)
			}
		}
	})
	tables, err := tablerepair.ColumnsAt(s.dialect, version)
	must.Succeed(s, err)
	const grant = "GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %s"
	s.exec(fmt.Sprintf(grant, "applied", user))
	for table := range tables {
		s.exec(fmt.Sprintf(grant, "{"+table+"}", user))
	}
	u, err := url.Parse(s.url)
	must.Succeed(s, err)
	u.User = url.UserPassword(user, password)
	return siteAt(s.T, s.driver, u.String())
}

// sql replaces names such as {audit_log} by the tables' full names.
func (s *site) sql(text string) string { return sqltext.Statement(s.dialect, schema.Names{}, text) }

func (s *site) exec(texts ...string) {
	s.Helper()
	for _, text := range texts {
		if _, err := s.db.ExecContext(s.Context(), s.sql(text)); err != nil {
			s.Fatalf("%.200s: %v", text, err)
		}
	}
}

func (s *site) number(text string) (n int) {
	s.Helper()
	if err := s.db.QueryRowContext(s.Context(), s.sql(text)).Scan(&n); err != nil {
		s.Fatalf("%s: %v", text, err)
	}
	return n
}

// fill adds claims, a multiple of 1,000. 10 % are parked, and 2 % are dead. The audit log and
// the outbox each get a fifth as many rows. Nothing of that is due.
func (s *site) fill(claims int) {
	s.Helper()
	values := make([]string, 1000)
	for i := range values {
		values[i] = fmt.Sprintf("(%d)", i)
	}
	s.exec("CREATE TABLE numbers (i INT NOT NULL)", "INSERT INTO numbers VALUES "+strings.Join(values, ", "))
	each := strings.NewReplacer(
		"{id}", "CONCAT('old-', a.i, '-', b.i)",
		"{rows}", fmt.Sprintf("FROM numbers a, numbers b WHERE a.i < %d", claims/1000),
		"{late}", "'"+sqltext.Time(s.dialect, time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC))+"'",
	)
	const (
		state = "CASE WHEN b.i < 100 THEN 'parked' WHEN b.i < 120 THEN 'dead' ELSE 'applied' END"
		texts = "topic, ordering_key, event_id, event_source, event_type, event_subject, headers"
		held  = "INSERT INTO {held_messages} (consumer_name, message_id, state, reason, attempts, errors, due_at, " + texts + ") "
	)
	for _, text := range []string{
		"INSERT INTO {processed_messages} (consumer_name, message_id, state) SELECT 'shop', {id}, " + state + " {rows}",
		held + "SELECT 'shop', {id}, 'parked', 'retry', 1, '[]', {late}, 'shop', '', {id}, '', '', '', '[]' {rows} AND b.i < 100",
		held + "SELECT 'shop', {id}, 'dead', 'attempts', 1, '[]', NULL, 'shop', '', {id}, '', '', '', '[]' {rows} AND b.i BETWEEN 100 AND 119",
		"INSERT INTO {audit_log} (actor, reason, action, consumer_name, message_id) SELECT 'old', 'old', 'replay', 'shop', {id} {rows} AND b.i < 200",
		"INSERT INTO {outbox_messages} (lane, state, due_at, " + texts + ") SELECT b.i % 64, 'scheduled', {late}, 'old', '', {id}, '', '', '', '[]' {rows} AND b.i < 200",
	} {
		s.exec(each.Replace(text))
	}
}

// oldRows counts what fill has added.
func (s *site) oldRows() []int {
	s.Helper()
	return []int{
		s.number("SELECT COUNT(*) FROM {processed_messages} WHERE message_id LIKE 'old-%'"),
		s.number("SELECT COUNT(*) FROM {held_messages} WHERE message_id LIKE 'old-%'"),
		s.number("SELECT COUNT(*) FROM {audit_log} WHERE actor = 'old'"),
		s.number("SELECT COUNT(*) FROM {outbox_messages} WHERE topic = 'old'"),
	}
}

// A job is a goroutine that ends with the test at the latest.
type job struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

func (s *site) start(run func(context.Context) error) *job {
	ctx, cancel := context.WithCancel(s.Context())
	j := &job{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(j.done)
		j.err = run(ctx)
	}()
	s.Cleanup(func() { <-j.done })
	return j
}

func (j *job) wait() error { <-j.done; return j.err }
func (j *job) stop() error { j.cancel(); return j.wait() }

func (j *job) ended() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// startShop runs the package shop: in a program, or in this process if program is "".
// driver is an argument of shop.Run.
func (s *site) startShop(program, driver string) *job {
	return s.start(func(ctx context.Context) error {
		if program == "" {
			return shop.Run(ctx, driver, s.dsn)
		}
		return s.runShopProgram(ctx, program, driver)
	})
}

// runShopProgram runs the shop of the release until ctx ends.
func (s *site) runShopProgram(ctx context.Context, program, driver string) error {
	cmd := exec.CommandContext(ctx, program, driver, s.dsn)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	cmd.Cancel, cmd.WaitDelay = in.Close, time.Minute

	if out, _ := cmd.CombinedOutput(); cmd.ProcessState == nil || !cmd.ProcessState.Success() {
		return fmt.Errorf("%s: %v: %s", program, cmd.ProcessState, out)
	}
	return nil
}

// startWriters stands in for the package shop on tables that are too old for any worker. Each step of a
// chain is a transaction that writes to the tables that a worker writes to.
func (s *site) startWriters() *job {
	return s.start(func(ctx context.Context) error {
		var chains sync.WaitGroup
		for chain := range shop.Chains {
			chains.Go(func() {
				for step := 0; wait.For(ctx, 20*time.Millisecond); {
					// Like a worker, it tries again after a deadlock with the migration.
					if s.writeStep(chain, step) == nil {
						step++
					}
				}
			})
		}
		chains.Wait()
		return nil
	})
}

func (s *site) writeStep(chain, step int) error {
	tx, err := s.db.BeginTx(s.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}

	id := fmt.Sprintf("'%d-%d'", chain, step)
	for _, text := range []string{
		"INSERT INTO {processed_messages} (consumer_name, message_id, state) VALUES ('shop', " + id + ", 'applied')",
		writeHeld,
		"INSERT INTO {audit_log} (actor, reason, action, consumer_name, message_id) VALUES ('night', 'mended', 'replay', 'shop', " + id + ")",
		fmt.Sprintf("INSERT INTO applied VALUES (%d, %d, %d)", chain, step, time.Now().UnixMicro()),
	} {
		if _, err := tx.ExecContext(s.Context(), s.sql(text)); err != nil {
			return errors.Join(err, tx.Rollback())
		}
	}
	return tx.Commit()
}

// steps returns how many messages of each chain were applied.
func (s *site) steps() (all [shop.Chains]int) {
	s.Helper()
	for chain := range all {
		all[chain] = s.number(fmt.Sprintf("SELECT COUNT(*) FROM applied WHERE chain_no = %d", chain))
	}
	return all
}

// goesOn reports whether each chain takes two more steps within a time. So one message of each
// has gone all the way after the call began.
func (s *site) goesOn(service *job, within time.Duration) bool {
	s.Helper()
	before, end, all := s.steps(), time.Now().Add(within), false
	await.Success(s.T, func() error {
		if service.ended() {
			s.Fatalf("the service has ended: %v", service.err)
		}
		for chain, n := range s.steps() {
			if n < before[chain]+2 && time.Now().Before(end) {
				return fmt.Errorf("chain %d has stalled at step %d", chain, n)
			} else if n < before[chain]+2 {
				return nil
			}
		}
		all = true
		return nil
	})
	return all
}

// mustGoOn waits as long as await.Success does.
func (s *site) mustGoOn(service *job) {
	s.Helper()
	s.goesOn(service, time.Hour)
}

// wantEachStepOnce checks that no message of a chain was skipped or applied twice.
func (s *site) wantEachStepOnce() {
	s.Helper()
	for chain, n := range s.steps() {
		of := fmt.Sprintf(" FROM applied WHERE chain_no = %d", chain)
		if different, last := s.number("SELECT COUNT(DISTINCT step)"+of), s.number("SELECT MAX(step)"+of); different != n || last != n-1 {
			s.Errorf("chain %d has come to step %d with %d different messages, which were applied %d times", chain, last, different, n)
		}
	}
}

// longestGap returns the longest time without a commit of the handler, between two times.
func (s *site) longestGap(from, to time.Time) (gap time.Duration, commits int) {
	s.Helper()
	rows, err := s.db.QueryContext(s.Context(), fmt.Sprintf("SELECT micros FROM applied WHERE micros BETWEEN %d AND %d ORDER BY 1", from.UnixMicro(), to.UnixMicro()))
	must.Succeed(s, err)
	defer rows.Close()
	for ; rows.Next(); commits++ {
		var micros int64
		must.Succeed(s, rows.Scan(&micros))
		gap, from = max(gap, time.UnixMicro(micros).Sub(from)), time.UnixMicro(micros)
	}
	must.Succeed(s, rows.Err())
	return max(gap, to.Sub(from)).Round(time.Millisecond), commits
}

// holdOpen executes a statement in a transaction that stays open until end is called.
func (s *site) holdOpen(text string) (end func()) {
	s.Helper()
	tx, err := s.db.BeginTx(s.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	must.Succeed(s, err)
	_, err = tx.ExecContext(s.Context(), s.sql(text))
	must.Succeed(s, err)
	return func() { must.Succeed(s, tx.Rollback()) }
}

// These keep a migration waiting: it can't build the index of held_messages, or add the columns
// of audit_log. They lock no row.
const (
	writeHeld = "DELETE FROM {held_messages} WHERE consumer_name = 'nobody' AND message_id = ''"
	readAudit = "SELECT 1 FROM {audit_log} WHERE id = 0"
)

// untilWaiting waits until a statement with this text waits for a lock.
func (s *site) untilWaiting(text string) {
	s.Helper()
	await.Success(s.T, func() error {
		if !s.waiting(text) {
			return fmt.Errorf("no statement with %q waits for a lock", text)
		}
		return nil
	})
}

func (s *site) waiting(text string) bool {
	s.Helper()
	if s.dialect == schema.PostgreSQL {
		return s.number("SELECT COUNT(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%"+text+"%'") > 0
	}
	// information_schema.PROCESSLIST fails on MySQL 9 while a statement has binary bytes.
	var database string
	must.Succeed(s, s.db.QueryRowContext(s.Context(), "SELECT DATABASE()").Scan(&database))
	found := false
	must.Succeed(s, dbadmin.EachRow(s.Context(), s.db, "SHOW FULL PROCESSLIST", func(row []string) {
		found = found || row[3] == database && strings.Contains(row[6], "metadata lock") && strings.Contains(row[7], text)
	}))
	return found
}

// finding returns what doctor says in one check.
func (s *site) finding(check string) doctor.Finding {
	s.Helper()
	all := doctor.Examine(s.Context(), doctor.Patient{Store: s.store})
	for _, f := range all {
		if f.Check == check {
			return f
		}
	}
	s.Fatalf("doctor has no check %q: %v", check, all)
	return doctor.Finding{}
}

// wantMigrated checks the version, the columns and the indexes.
func (s *site) wantMigrated() {
	s.Helper()
	if have, want, err := whole.SQLOf(s.store).SchemaVersion(s.Context()); have != want || err != nil {
		s.Fatalf("the tables have version %d, want %d: %v", have, want, err)
	}
	must.Succeed(s, s.store.Check(s.Context()))
	if f := s.finding("indexes"); f.Level != doctor.OK {
		s.Errorf("after the migration doctor says: %v", f)
	}
	if s.dialect == schema.PostgreSQL && s.number("SELECT COUNT(*) FROM pg_index WHERE NOT indisvalid") > 0 {
		s.Error("the migration has left an invalid index")
	}
}
