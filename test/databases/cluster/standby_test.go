package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A pair is a PostgreSQL server and its standby.
type pair struct {
	primary *servers.Server
	standby *servers.Standby
	*shop          // on the primary
	first   string // the database's URL on the primary
	both    string // a URL that finds the server that takes writes
}

func startPair(t testing.TB, o servers.Options, synchronous bool) *pair {
	p := &pair{primary: servers.StartPostgreSQL(t, o)}
	p.first = p.primary.NewDatabase(t)
	p.shop = openShop(t, "pgx", p.first, yekbar.Config{}).createTables(t)
	p.standby = servers.StartPostgreSQLStandby(t, p.primary, o)
	p.both = withHost(p.first, hostOf(p.first)+","+hostOf(p.standby.URL())) + "&target_session_attrs=read-write&connect_timeout=3"
	state := "async"
	if synchronous {
		state = "sync"
		p.exec(t, "ALTER SYSTEM SET synchronous_standby_names = '*'", "SELECT pg_reload_conf()")
	}
	p.await(t, "SELECT sync_state = '"+state+"' FROM pg_stat_replication")
	return p
}

func (p *pair) failOver(t *testing.T) {
	check(t, p.primary.Kill())
	p.standby.Promote(t)
}

const waitingForStandby = " FROM pg_stat_activity WHERE wait_event = 'SyncRep'"

// The primary loses its standby, so that COMMITs wait, and then dies. One worker of each
// store goes on with the standby.
func TestASynchronousStandbyIsPromotedUnderLoad(t *testing.T) {
	t.Parallel()
	p := startPair(t, servers.Options{}, true)
	wantOutput(t, "ok +replication +COMMIT waits", "doctor", "--database", p.both)
	wantOutput(t, "(?i)warning +replication +.*synchronous_commit is local", "doctor", "--database", p.both+"&synchronous_commit=local")
	orders, s := startLoad(t), openShop(t, "pgx", p.both, yekbar.Config{})
	orders.work(t, s)
	orders.work(t, openShop(t, "pgxstore", p.both, yekbar.Config{}))
	s.awaitMore(t, 200)
	p.standby.Cut(t)
	p.await(t, "SELECT COUNT(*) > 0"+waitingForStandby)
	wantOutput(t, "(?i)problem +replication +.*none is connected", "doctor", "--database", p.both)
	p.failOver(t)
	s.awaitMore(t, 200)
	s.wantSales(t, orders.finish())
}

func TestRewindMendsWhatAnAsynchronousStandbyHasLost(t *testing.T) {
	t.Parallel()
	p := startPair(t, servers.Options{}, false)
	wantOutput(t, "(?is)warning +replication .*recover", "doctor", "--database", p.both)
	orders, s := startLoad(t), openShop(t, "pgxstore", p.both, yekbar.Config{})
	ended := orders.work(t, s)
	p.await(t, "SELECT COUNT(*) > 0 FROM yekbar.positions")
	p.standby.CatchUp(t)
	p.standby.Cut(t)
	s.awaitMore(t, 300) // these are acknowledged and lost, and so is a stored position
	p.failOver(t)
	var err error
	select {
	case err = <-ended:
	case <-time.After(time.Minute):
	}
	if !errors.Is(err, yekbar.ErrBehindBroker) {
		t.Fatalf("the worker has not noticed the loss: %v", err)
	}
	// Do as the error says.
	rewind := []string{"rewind", "inventory", "--database", p.both, "--broker", orders.url, "--workers-stopped", "--reason", "failover"}
	if to := regexp.MustCompile(`--to='[^:]+:([^']+)'`).FindStringSubmatch(err.Error()); to != nil {
		rewind = append(rewind, "--to", to[1])
	}
	wantOutput(t, "rewound from", rewind...)
	orders.work(t, s)
	s.wantSales(t, orders.finish())
}

// A trustingStore believes every claim that the primary shows.
type trustingStore struct{ *sqlstore.Store }

func (trustingStore) AwaitStandby(context.Context, []yekbar.Claim) error { return nil }

// When a COMMIT gives up waiting for the standby, the primary shows its claim although the
// standby lacks it. A worker that took the message for a duplicate would acknowledge it,
// and a failover would lose it.
func TestAClaimThatTheStandbyLacksIsNotADuplicate(t *testing.T) {
	t.Parallel()
	p := startPair(t, servers.Options{}, true)
	p.standby.Cut(t)
	kinds, config := []string{"pgxstore", "pgx", "pq"}, yekbar.Config{Timeout: 3 * time.Second, Retry: yekbar.Backoff{Tries: 2}}
	var all sync.WaitGroup
	for _, kind := range kinds {
		first, second := openShop(t, kind, p.first, config), openShop(t, kind, p.first, config)
		all.Go(func() {
			for _, s := range []*shop{first, second} { // the first one waits for COMMIT until its limit
				if r, err := s.Process(t.Context(), &yekbar.Message{ID: kind}); err == nil || yekbar.CountsAsAttempt(err) {
					t.Errorf("%s: the result is %v, %v; want an outage", kind, r.Outcome, err)
				}
			}
		})
	}
	all.Wait()
	wrong := must.Get(yekbar.NewConsumer("inventory", trustingStore{p.store}, sell((*sql.Tx).ExecContext), config))
	if r, err := wrong.Process(t.Context(), &yekbar.Message{ID: kinds[0]}); r.Outcome != yekbar.Duplicate {
		t.Errorf("a store that doesn't wait returned %v, %v; so this test shows nothing", r.Outcome, err)
	}
	// The same holds for a copy that has failed, and must be parked.
	for _, kind := range kinds {
		store := whole.Backend(openShop(t, kind, p.first, config))
		all.Go(func() {
			if _, err := store.Hold(t.Context(), &yekbar.HeldMessage{Consumer: "inventory", MessageID: kind, State: yekbar.StateParked, Reason: yekbar.ReasonDelayed}, storage.AnyVersion); err == nil {
				t.Errorf("%s: Hold has succeeded, so the worker would acknowledge the message", kind)
			}
		})
	}
	all.Wait()
	p.failOver(t)
	s := openShop(t, "pgx", p.both, yekbar.Config{})
	for _, id := range kinds {
		if r, err := s.Process(t.Context(), &yekbar.Message{ID: id}); r.Outcome != yekbar.Applied {
			t.Errorf("after the failover, message %s is %v, %v", id, r.Outcome, err)
		}
	}
}

func TestDoctorCountsTheStandbysThatCommitNeeds(t *testing.T) {
	t.Parallel()
	p := startPair(t, servers.Options{}, true)
	p.exec(t, "CREATE ROLE reader LOGIN PASSWORD 'reader'", "ALTER SYSTEM SET synchronous_standby_names = 'ANY 2 (*)'", "SELECT pg_reload_conf()")
	p.await(t, "SELECT sync_state = 'quorum' FROM pg_stat_replication")
	for _, user := range []string{"", "&user=reader&password=reader"} { // reader doesn't see the standby's state
		wantOutput(t, "problem +replication +COMMIT needs 2 standbys", "doctor", "--database", p.both+user)
	}
}
