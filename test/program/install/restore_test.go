package install

import (
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

var shops = map[string]func(*testing.T, ...edit) *shop{
	"example":                exampleShop,
	"tutorial on SQLite":     tutorialOnSQLite,
	"tutorial on PostgreSQL": tutorialOnPostgreSQL,
	"tutorial on MariaDB":    tutorialOnMariaDB,
}

// The wrong twins take their IDs from generated values.
var (
	rowNumbers = []edit{{"charges.go", `tx, "", charge`, "tx, id, charge"}}
	randomIDs  = []edit{
		{"shop.go", `"cmp"`, `"cmp"; "crypto/rand"`},
		{"shop.go", "= orderID(r)", "= rand.Text()"},
		{"shop.go", "err = fmt.Errorf(", "err, _ = nil, fmt.Errorf("}, // a missing order never comes back
	}
)

// The clients repeat the lost requests in another order, so rows get other numbers.
const kept, lost, repeated = "abcde", "fghij", "jhfig"

// loseOrders takes ten orders, and restores a backup that has five. It leaves the shop stopped.
func (s *shop) loseOrders() (backedUp time.Time) {
	s.launch()
	s.order(kept)
	s.wantBooks(5, 5)
	backedUp = time.Now()
	backup := s.backUp()
	s.order(lost)
	s.wantBooks(10, 10)
	s.shutDown()
	backup.Restore(s.t, s.database)
	s.wantBooks(5, 10)
	return backedUp
}

// backUp dumps a server's database while the shop runs, and stops the shop to copy a file.
// Short tests always stop it: a running relay's leases would delay the recovery by 30 s.
func (s *shop) backUp() servers.Backup {
	if s.driver == "sqlite" || testing.Short() {
		s.shutDown()
		defer s.launch()
	}
	if strings.HasPrefix(s.broker, "nats:") { // only in its first seconds, a consumer has no position
		s.await("SELECT count(*) > 0 FROM yekbar.positions", true)
	}
	return servers.Dump(s.t, s.database)
}

func TestRestoreByThePage(t *testing.T) {
	t.Parallel()
	for name, open := range shops {
		for _, keys := range []string{"remembered", "forgotten"} {
			t.Run(name+", keys "+keys, func(t *testing.T) {
				if keys == "remembered" || name == "tutorial on PostgreSQL" || name == "tutorial on MariaDB" {
					servers.Long(t)
				}
				t.Parallel()
				s := open(t)
				s.loseOrders()
				if keys == "forgotten" {
					s.provider.forgetKeys()
				}
				s.followRestore(recovery{clients: func() { s.order(repeated) }, unknown: 5})
				s.wantBooks(10, 10)
				s.order("z") // it needs no person
				s.wantBooks(11, 11)
			})
		}
	}
}

func TestRestoreWithTheSameKeys(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, open := range shops {
		for _, keys := range []string{"remembered", "forgotten"} {
			t.Run(name+", keys "+keys, func(t *testing.T) {
				t.Parallel()
				s := open(t)
				backedUp, r := s.loseOrders(), recovery{clients: func() { s.order("x" + repeated) }}
				if keys == "forgotten" {
					s.provider.forgetKeys()
					backedUp, r.unknown = backedUp.Add(-48*time.Hour), 6
				}
				r.flags = "--same-keys-since " + backedUp.Format(time.RFC3339)
				s.followRestore(r)
				s.wantBooks(11, 11)
			})
		}
	}
}

func TestRestoreWithGeneratedIDs(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for name, edits := range map[string][]edit{"example": randomIDs, "tutorial on SQLite": rowNumbers} {
		t.Run(name, func(t *testing.T) {
			s := shops[name](t, edits...)
			s.loseOrders()
			s.followRestore(recovery{clients: func() { s.order("x" + repeated) }, unknown: 6})
			s.wantBooks(11, 11)
		})
	}
}

// A supervisor has started the shop before the person arrives.
func TestRestoreAfterTheAlarm(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := exampleShop(t)
	s.loseOrders()
	s.provider.forgetKeys()
	for _, command := range []string{"! ./shop", "! yekbar doctor"} {
		if said := strings.Join(strings.Fields(s.operate(command)), " "); !strings.Contains(said, "yekbar recover") {
			t.Errorf("%s doesn't name yekbar recover", command)
		}
	}
	s.followRestore(recovery{clients: func() { s.order(repeated) }, unknown: 5, atOnce: true})
	s.wantBooks(10, 10)
}

// The messages of the lost orders are dead before their clients repeat the requests.
func TestRestoreWithLateClients(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := exampleShop(t, edit{"main.go", "worker.Unordered", "worker.Unordered, MaxAttempts: 2"})
	s.loseOrders()
	s.provider.forgetKeys()
	s.followRestore(recovery{unknown: 5, clients: func() {
		s.await("SELECT count(*) FROM yekbar.held_messages WHERE state = 'dead'", 5)
		s.order(repeated)
		if said := s.operate("! yekbar recover --finish --wait 1s --reason restore"); !strings.Contains(said, "died") {
			t.Error("the refusal doesn't name the dead messages")
		}
		s.operate("yekbar dead replay inventory --all --reason restore")
	}})
	s.wantBooks(10, 10)
}

// So many messages fail in a row that the worker takes its handler for broken.
func TestRestoreOfManyOrders(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const many = "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	s := exampleShop(t)
	s.launch()
	s.order(kept)
	backup := s.backUp()
	s.order(many)
	s.wantBooks(41, 41)
	s.shutDown()
	backup.Restore(t, s.database)
	s.followRestore(recovery{flags: "--same-keys-since " + time.Now().Add(-time.Hour).Format(time.RFC3339), clients: func() {
		s.await("SELECT count(*) FROM yekbar.attempts WHERE errors LIKE '%failed for every message%'", 1)
		s.order(many)
	}})
	s.wantBooks(41, 41)
}

// Nobody follows any steps. New orders get the numbers of lost ones, but not their keys.
func TestTutorialRestoredAndRestarted(t *testing.T) {
	t.Parallel()
	restart := func(s *shop, charges int) {
		s.loseOrders()
		s.launch()
		s.order("xyz")
		s.wantBooks(8, charges)
	}
	t.Run("derived IDs", func(t *testing.T) { restart(tutorialOnSQLite(t), 13) })
	t.Run("row numbers charge nobody", func(t *testing.T) {
		servers.Long(t)
		restart(tutorialOnSQLite(t, rowNumbers...), 10)
	})
}

// These steps let workers repeat the calls. That needs the same keys, at both ends.
func TestStepsWithoutRecoverChargeTwice(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	follow := func(s *shop) {
		s.operate("yekbar migrate; yekbar pause " + s.effect + " --reason restore; yekbar resume --all --reason restore")
		if strings.HasPrefix(s.broker, "nats:") {
			s.operate("yekbar rewind inventory --reason restore --workers-stopped")
		}
		s.launch()
		s.order(repeated)
		s.await("SELECT units FROM stock WHERE sku = 'tea'", s.stock-10)
		s.operate("yekbar effects restored " + s.effect + " --reason restore; yekbar resume " + s.effect + " --reason restore")
		s.wantBooks(10, 15)
	}
	t.Run("row numbers", func(t *testing.T) {
		s := tutorialOnPostgreSQL(t, rowNumbers...)
		s.loseOrders()
		s.execute(s.raise)
		follow(s)
	})
	t.Run("random IDs", func(t *testing.T) {
		s := exampleShop(t, randomIDs...)
		s.loseOrders()
		follow(s)
	})
	for name, open := range shops {
		t.Run("forgotten keys, "+name, func(t *testing.T) {
			s := open(t)
			s.loseOrders()
			s.provider.forgetKeys()
			follow(s)
		})
	}
}
