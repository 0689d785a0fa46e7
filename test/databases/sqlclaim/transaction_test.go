package sqlclaim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const (
	order      = "'inventory', 'a', 'x'"
	claimOrder = "@.claim(" + order + ")"
)

func TestAClaimOutsideATransactionIsRefused(t *testing.T) {
	prove(t, func(s *site) {
		config := s.pool.Config().ConnConfig
		conn := must.Get(pgx.ConnectConfig(s.ctx, config))
		defer conn.Close(s.ctx)
		run := func(text string) string {
			_, err := conn.Exec(s.ctx, s.sql(text))
			return state(err)
		}
		s.want("alone", s.ask(conn, claimOrder), outside)
		run(mark)
		s.want("without BEGIN", s.ask(conn, claimOrder), outside)
		s.want("one string without BEGIN", run(mark+"; SELECT "+claimOrder), outside)
		s.want("one string with BEGIN", run("BEGIN; "+mark+"; SELECT "+claimOrder+"; SELECT "+claimOrder+"; COMMIT"), state(nil))
		s.want("after a transaction", s.ask(conn, claimOrder), outside)
		run("SET yekbar.in_transaction = on")
		s.ask(conn, claimOrder)
		s.want("the second claim after a plain SET", s.ask(conn, claimOrder), outside)

		config.RuntimeParams["yekbar.in_transaction"] = "on"
		preset := must.Get(pgx.ConnectConfig(s.ctx, config))
		defer preset.Close(s.ctx)
		s.want("set for the session", s.ask(preset, claimOrder), outside)
	},
		twin{"marked IS NOT TRUE", "false"},
		twin{"NULL, false) = 'on'", "NULL, true) = 'on'"},
		twin{"statement_timestamp() = transaction_timestamp()", "false"})
}

func TestOnlyTheIdleLimitChanges(t *testing.T) {
	const settings = "concat_ws(' ', current_setting('lock_timeout'), current_setting('search_path'), current_setting('idle_in_transaction_session_timeout'))"
	prove(t, func(s *site) {
		for before, after := range map[string]string{"0": "25s", "1d": "25s", "20s": "20s"} {
			tx := s.begin("SET LOCAL lock_timeout = '7s'", "SET LOCAL search_path = mine", "SET LOCAL idle_in_transaction_session_timeout = '"+before+"'")
			s.ask(tx, claimOrder)
			s.want("after the claim", s.ask(tx, settings), "7s mine "+after)
			must.Succeed(s, tx.Commit(s.ctx))
			s.want("after COMMIT", s.ask(s.pool, "current_setting('idle_in_transaction_session_timeout')"), "0")
		}
	}, twin{"'25s', true", "'0', true"})
}

func TestACopyInFlightIsNoDuplicate(t *testing.T) {
	prove(t, func(s *site) {
		s.wantClaim("'inventory', 'earlier', 'x'", fresh)
		first := s.begin()
		s.want("the first copy", s.ask(first, claimOrder), fresh)
		s.wantClaim("'inventory', 'another', 'x'", fresh)
		s.wantClaim(order, inFlight)
		must.Succeed(s, first.Rollback(s.ctx))
		s.wantClaim(order, fresh)
	})
}

// The rights are those of examples/verify/README.md.
func TestFewRightsAndAnySearchPathSuffice(t *testing.T) {
	prove(t, func(s *site) {
		s.exec("ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC")
		must.Succeed(s, whole.SQLOf(s.store).MigrateTo(s.ctx, 8), s.store.Migrate(s.ctx))
		role := servers.UniqueName("shop")
		s.exec("CREATE ROLE " + role + "; GRANT USAGE ON SCHEMA @ TO " + role)
		defer s.exec("DROP OWNED BY " + role + "; DROP ROLE " + role)
		s.exec("CREATE FUNCTION public.sha256(bytea) RETURNS bytea LANGUAGE sql AS 'SELECT $1'")
		claim := func() string {
			return s.claimIn(s.begin("SET LOCAL ROLE "+role, "SET LOCAL search_path = public, pg_catalog"), order)
		}
		s.want("without rights", claim(), noRights)
		s.exec("GRANT SELECT, INSERT, UPDATE ON @.processed_messages, @.consumers TO " + role)
		s.want("a new message", claim(), fresh)
		s.want("its copy", claim(), duplicate)
		s.wantClaim("'inventory', 'a', 'y'", conflict)
	})
}

// The primary shows a claim that its standby lacks. To acknowledge a copy now could lose the message.
func TestTheCommitOfADuplicateWaitsForTheStandby(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newSite(t, servers.StartPostgreSQL(t, servers.Options{}).NewDatabase(t)+"&synchronous_commit=local")
	s.exec("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
	s.exec("SELECT pg_reload_conf()")
	waits := func(list string) (waited bool) {
		done := make(chan string, 1)
		go func() { done <- s.claimIn(s.begin("SET LOCAL synchronous_commit = on"), list) }()
		await.True(t, time.Minute, "COMMIT", func() bool {
			waited = waited || s.ask(s.pool, "count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'") == "1"
			return len(done) > 0
		})
		<-done // the clean-up uses the transaction too
		return waited
	}
	await.True(t, time.Minute, "the new setting", func() bool { return waits("'inventory', gen_random_uuid()::text, 'x'") })
	s.wantClaim(order, fresh)
	s.want("a duplicate waits", waits(order), true)
	s.plant("FOR KEY SHARE", "")
	s.want("the wrong function waits", waits(order), false)
}

// Each text is sent as one query under autocommit. MARK and CLAIM stand for the two statements.
func TestAMissingBeginIsFoundBehindOtherText(t *testing.T) {
	const setConfig = "SELECT set_config('yekbar.in_transaction', 'on', true)"
	allowed := state(nil)
	prove(t, func(s *site) {
		for text, want := range map[string]string{
			"/* app */ MARK; SELECT CLAIM":                           outside,
			"-- don't; begin\nMARK; SELECT /* it's */ CLAIM AS new;": outside,
			"/* a /* nested */ comment */ MARK; SELECT * FROM CLAIM": outside,
			"SELECT '; begin', $$; begin$$; MARK; SELECT CLAIM":      outside,
			"; MARK; SELECT 1, CLAIM":                                outside,
			"BEGIN; COMMIT; MARK; SELECT CLAIM":                      outside,
			"/* app */ MARK; SELECT CLAIM; COMMIT;":                  outside,
			setConfig + "; SELECT CLAIM":                             outside,
			setConfig + ", CLAIM":                                    outside,

			"/* app */ BEGIN; MARK; SELECT CLAIM; COMMIT":                                              allowed,
			"/* a /* nested */ comment */ BEGIN; MARK; SELECT CLAIM; COMMIT":                           allowed,
			"-- app\nstart transaction; MARK; SELECT CASE WHEN true THEN 1 END; SELECT CLAIM; COMMIT;": allowed,
			"/* app */ MARK; INSERT INTO @.ledger SELECT 'a', 'SQL' WHERE CLAIM":                       allowed,
			"DO $$ DECLARE new boolean; BEGIN MARK; SELECT CLAIM INTO new; END $$":                     allowed,
		} {
			_, err := s.pool.Exec(s.ctx, s.sql(strings.NewReplacer("MARK", mark, "CLAIM", claimOrder).Replace(text)))
			s.want(text, state(err), want)
		}
	}, twin{"OR words ~", "OR false AND words ~"})
}
