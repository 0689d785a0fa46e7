package effects_test

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/trips"
)

// noteWrites makes PostgreSQL note each write about an effect at COMMIT: its transaction,
// whether that waits for the disk, and how far the log was written.
const noteWrites = `
CREATE TABLE public.writes (xid xid8, what text, synchronous text, lsn pg_lsn);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  IF coalesce(NEW.message_id, OLD.message_id) LIKE 'sha256:raw:%' THEN
    RETURN NULL; -- a worker that begins tries the table of attempts
  END IF;
  INSERT INTO public.writes
  VALUES (pg_current_xact_id(), TG_OP || ' ' || TG_TABLE_NAME, current_setting('synchronous_commit'), pg_current_wal_insert_lsn());
  RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER note AFTER INSERT OR DELETE ON yekbar.attempts INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
CREATE CONSTRAINT TRIGGER note AFTER INSERT OR DELETE ON yekbar.effect_calls INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();
CREATE CONSTRAINT TRIGGER note AFTER DELETE ON yekbar.held_messages INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note();`

// An effect takes three commits. Only the record of its start doesn't wait for the disk,
// although one connection makes them all. The record of the call is on the disk before the call.
func TestCommitsOfAnEffect(t *testing.T) {
	for name, c := range map[string]struct{ pgx, pooler bool }{
		"pgxstore": {true, false}, "sqlstore": {false, false}, "pgxstore through PgBouncer": {true, true}, "sqlstore through PgBouncer": {false, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := drivers.Named(t, "pgx")
			if c.pooler {
				servers.Long(t)
				d.DSN = func(t testing.TB) string { return servers.PgBouncer(t) + "&default_query_exec_mode=exec" }
			}
			s := newSite(t, d, service{PGX: c.pgx, Connections: 1})
			db := d.Open(t, s.DSN, false)
			if _, err := db.ExecContext(t.Context(), noteWrites); err != nil {
				t.Fatal(err)
			}
			p := s.start(nil, effect.Config{})
			p.use(p.store, func(ctx context.Context, _ *effect.Call) ([]byte, error) {
				var flushed bool
				err := db.QueryRowContext(ctx, "SELECT lsn < pg_current_wal_flush_lsn() FROM public.writes WHERE what = 'INSERT effect_calls'").Scan(&flushed)
				if err != nil || !flushed {
					t.Errorf("the call is made, and its record is not on the disk: %v", err)
				}
				return []byte("charged"), nil
			})
			p.planMany(1)
			p.performMany(1, 1)
			want := []string{
				"INSERT attempts: off",
				"INSERT effect_calls: on",
				"DELETE attempts, DELETE effect_calls, DELETE held_messages: on",
			}
			if got := commits(t, db); !slices.Equal(got, want) {
				t.Errorf("the commits and their synchronous_commit are\n%q, want\n%q", got, want)
			}
		})
	}
}

func commits(t *testing.T, db *sql.DB) []string {
	var all string
	err := db.QueryRowContext(t.Context(), `SELECT string_agg(one, ';' ORDER BY xid) FROM (
  SELECT xid, string_agg(what, ', ' ORDER BY what) || ': ' || min(synchronous) AS one FROM public.writes GROUP BY xid
) commits`).Scan(&all)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(all, ";")
}

// use gives the process another store and another DoFunc.
func (p *process) use(store yekbar.Store[tx], do effect.DoFunc) {
	p.Helper()
	var err error
	if p.charges, err = effect.New(effectName, store, do, nil, effect.Config{}); err != nil {
		p.Fatal(err)
	}
}

// A takenStore hands over the effects that the test has taken, so a worker's polls cost no
// round trips.
type takenStore struct {
	whole.Store[tx]
	due chan []*yekbar.HeldMessage
}

// Glance always lets the worker call TakeDue. In the database, the taken effects are not due any more.
func (*takenStore) Glance(context.Context, string, bool) (due, keys bool) { return true, true }

func (s *takenStore) TakeDue(context.Context, string, int, time.Duration) ([]*yekbar.HeldMessage, error) {
	select {
	case due := <-s.due:
		return due, nil
	default:
		return nil, nil
	}
}

// On pgxstore an effect takes four round trips: its start, BeginCall, the claim and COMMIT.
// The effects run one after the other, and the worker's chores can only add to a count.
func TestRoundTripsOfAnEffect(t *testing.T) {
	t.Parallel()
	const n = 12
	counter := &trips.Counter{}
	p := newSite(t, drivers.Named(t, "pgx"), service{PGX: true, Connections: 1, trips: counter}).start(nil, effect.Config{})
	p.planMany(n)
	due, err := whole.Backend(p.store).TakeDue(t.Context(), effectName, n, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	store := &takenStore{whole.Of(p.store), make(chan []*yekbar.HeldMessage, 1)}
	store.due <- due
	var between []int64 // two calls
	var last int64
	p.use(store, func(context.Context, *effect.Call) ([]byte, error) {
		now := counter.Count()
		between, last = append(between, now-last), now
		return []byte("charged"), nil
	})
	p.performMany(n, 1)
	if got := slices.Min(between[1:]); got != 4 {
		t.Errorf("an effect takes %d round trips, want 4; between the calls were %v", got, between)
	}
}
