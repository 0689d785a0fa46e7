package pgxstore_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// Without the proof before COMMIT, a ROLLBACK and BEGIN through Conn would lose the
// message: the store would report success, and nothing would be stored. The second
// half of the test shows this, with a server on which all transactions seem to have
// the same ID.
func TestPgxStoreProofIsWhatNotices(t *testing.T) {
	t.Parallel()
	escape := func(ctx context.Context, tx pgx.Tx, _ []int) error {
		_, err := tx.Conn().Exec(ctx, "ROLLBACK; BEGIN")
		return errors.Join(err, takeOne(ctx, tx, nil))
	}
	s := newShop(t)
	_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), escape)
	boundary := (*yekbar.BoundaryError)(nil)
	if !errors.As(err, &boundary) || !boundary.Escaped {
		t.Errorf("with the proof: %v", err)
	}
	s.wantStored(0)

	unproven := openShop(t, servers.PostgreSQL(t), "", func(c *pgxpool.Config) {
		c.ConnConfig.RuntimeParams["search_path"] = "fake, pg_catalog, public"
	})
	unproven.exec("CREATE SCHEMA fake; CREATE FUNCTION fake.pg_current_xact_id_if_assigned() RETURNS xid8 LANGUAGE sql AS $$ SELECT '7'::xid8 $$")
	if got, err := unproven.store.Attempt(t.Context(), shopClaim("m-1"), escape); err != nil || !got[0].Fresh {
		t.Fatalf("without the proof: %+v, %v; the message is not lost, so the test proves nothing", got, err)
	}
	if unproven.number("SELECT count(*) FROM yekbar.processed_messages") != 0 {
		t.Error("without the proof, the claim is stored all the same, so the test proves nothing")
	}
}

// A handler commits through Conn and then fails. The error must say that
// something was committed.
func TestPgxStoreEscapedAndFailed(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	for _, sql := range []string{"COMMIT", "COMMIT; BEGIN", "COMMIT AND CHAIN", "COMMIT; BEGIN; SAVEPOINT a"} {
		for _, fail := range []string{"", "SELECT 1/0"} {
			_, err := s.store.Attempt(t.Context(), shopClaim(sql+fail), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				err := takeOne(ctx, tx, nil)
				_, connErr := tx.Conn().Exec(ctx, sql)
				if fail != "" {
					_, _ = tx.Conn().Exec(ctx, fail)
				}
				return errors.Join(err, connErr, errors.New("the handler fails"))
			})
			boundary := (*yekbar.BoundaryError)(nil)
			if !errors.As(err, &boundary) || !boundary.Escaped {
				t.Errorf("%s: %v", sql, err)
			}
		}
	}
	s.wantStored(8)
}

// A handler commits through Conn, and begins another transaction. Then the
// connection is lost, at COMMIT or before. The next attempt finds a claim for
// half a change. It must not treat the message as a duplicate.
func TestPgxStoreEscapedAndLost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fault  proxy.Fault
		endsTx bool // the handler ends its transaction
		first  error
		then   string // what the next attempt is
	}{
		"ended, cut before COMMIT":      {proxy.Fault{On: proxy.Contains("pg_current_xact_id_if_assigned() ="), Do: proxy.CutBefore}, true, yekbar.ErrUnavailable, "escaped"},
		"ended, cut in the handler":     {proxy.Fault{On: proxy.Contains("units - 1"), Do: proxy.CutBefore}, true, yekbar.ErrUnavailable, "escaped"},
		"kept, cut before COMMIT":       {proxy.Fault{On: proxy.Contains("pg_current_xact_id_if_assigned() ="), Do: proxy.CutBefore}, false, yekbar.ErrUnavailable, "applied"},
		"kept, cut in the handler":      {proxy.Fault{On: proxy.Contains("units - 1"), Do: proxy.CutBefore}, false, yekbar.ErrUnavailable, "applied"},
		"kept, COMMIT did not arrive":   {proxy.Fault{On: proxy.Commit, Do: proxy.CutBefore}, false, yekbar.ErrCommitUnknown, "applied"},
		"kept, COMMIT's answer is lost": {proxy.Fault{On: proxy.Commit, Do: proxy.CutAfterReply}, false, yekbar.ErrCommitUnknown, "duplicate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := servers.PostgreSQL(t)
			p := proxy.Start(t, url)
			s := openShop(t, url, p.URL(), func(c *pgxpool.Config) { c.MaxConns = 1 })
			var fault *proxy.Armed
			_, err := s.store.Attempt(t.Context(), shopClaim("m-1"), func(ctx context.Context, tx pgx.Tx, _ []int) error {
				conn := tx.Conn()
				if c.endsTx {
					if _, err := conn.Exec(ctx, "COMMIT; BEGIN"); err != nil {
						return err
					}
				}
				fault = p.Arm(c.fault)
				return takeOne(ctx, tx, nil)
			})
			wantIs(t, err, c.first)
			if err := fault.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, err := s.store.Claim(t.Context(), "shop", "m-1"); c.endsTx && err == nil {
				t.Error("Claim returns the claim before the outcome is known")
			}
			got, err := s.store.Attempt(t.Context(), shopClaim("m-1"), takeOne)
			boundary, then := (*yekbar.BoundaryError)(nil), ""
			switch {
			case errors.As(err, &boundary) && boundary.Escaped:
				then = "escaped"
			case err == nil && got[0].Fresh:
				then = "applied"
			case err == nil:
				then = "duplicate"
			}
			if then != c.then {
				t.Errorf("the next attempt: %q, %+v, %v; want %q", then, got, err, c.then)
			}
			if then == "escaped" {
				s.makeDead("m-1")
			}
		})
	}
}

// makeDead makes a message dead, as a Consumer does after its handler has
// committed. Before that, every attempt fails. After that, Claim returns the
// claim.
func (s *shop) makeDead(id string) {
	s.Helper()
	for name, apply := range applyWays {
		if _, err := apply(s.Context(), s, id); !errors.Is(err, yekbar.ErrBoundary) {
			s.Errorf("before the message is dead, by %s: %v", name, err)
		}
	}
	held, err := whole.Backend(s.store).Hold(s.Context(), &yekbar.HeldMessage{Consumer: "shop", MessageID: id, State: yekbar.StateDead, Reason: yekbar.ReasonBoundary}, storage.AnyVersion)
	if err != nil || !held {
		s.Errorf("Hold: %v, %v", held, err)
	}
	if got, err := s.store.Claim(s.Context(), "shop", id); err != nil || got.State != yekbar.StateDead {
		s.Errorf("the claim: %+v, %v", got, err)
	}
}
