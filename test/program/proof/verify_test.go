package proof_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A pair names a broker and a database, as in "Kafka+MySQL".
//
// No step of verify depends on both, so the tests don't try all pairs. A worker runs with
// each broker and each database whose own code in verify decides its verdict.
type pair string

var (
	pairBrokers   = map[string]func(testing.TB) string{"NATS": servers.NATS, "Kafka": servers.Kafka, "RabbitMQ": servers.RabbitMQ}
	pairDatabases = map[string]func(testing.TB) string{"PostgreSQL": servers.PostgreSQL, "MariaDB": servers.MariaDB, "MySQL": servers.MySQL}
)

// eachPair runs a short subtest with the pair short, and a long one with each of the others.
func eachPair(t *testing.T, name string, short pair, long []pair, run func(*verifier)) {
	for _, p := range append([]pair{short}, long...) {
		t.Run(name+"/"+string(p), func(t *testing.T) {
			if p != short {
				servers.Long(t)
			}
			t.Parallel()
			broker, database, _ := strings.Cut(string(p), "+")
			v := newVerifier(t, pairDatabases[database](t))
			v.broker = pairBrokers[broker](t)
			run(v)
		})
	}
}

// Yekbar's worker runs with each broker and each database, and "claims last" with each dialect.
// TestVerifyTakesWorkersAsTheyAre runs "claims first" with the other brokers and databases.
//
// With -count=20 this shows that there are no false alarms.
func TestVerifyPassesRightWorkers(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	for _, w := range []struct {
		kind  string
		short pair
		long  []pair
	}{
		{"yekbar", "NATS+PostgreSQL", []pair{"Kafka+MariaDB", "RabbitMQ+MySQL"}},
		{"claims first", "Kafka+PostgreSQL", nil},
		{"claims last", "RabbitMQ+MariaDB", []pair{"NATS+PostgreSQL"}},
	} {
		eachPair(t, w.kind, w.short, w.long, func(v *verifier) { v.wantHeld(goWorker(w.kind)) })
	}
}

// The errors that verify raises must work on MySQL with the settings of hosted servers.
func TestVerifyWithGTIDs(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	servers.EachStrictMySQL(t, func(t *testing.T, server *servers.Server) {
		v := newVerifier(t, server.URL())
		v.wantHeld(goWorker("yekbar"))
		for _, w := range wrongWorkers {
			if w.check == "transient-error" || w.check == "unique-violation" {
				v.wantBroken(goWorker(w.kind), w.check, w.likely)
			}
		}
	})
}

func TestVerifyCatchesWrongWorkers(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t)

	// Each check also runs with the dialect of MariaDB and MySQL. Three checks depend on how the
	// broker shows an acknowledgement, so they run with both Kafka and RabbitMQ.
	long := map[string][]pair{
		"copies":             {"Kafka+MySQL"},
		"lost-reply":         {"RabbitMQ+MariaDB"},
		"kill-before-commit": {"Kafka+MariaDB", "RabbitMQ+MySQL"},
		"kill-after-commit":  {"RabbitMQ+MySQL"},
		"two-workers":        {"Kafka+MySQL", "RabbitMQ+MariaDB"},
		"transient-error":    {"Kafka+MySQL", "RabbitMQ+MariaDB"},
		"unique-violation":   {"Kafka+MariaDB"},
	}
	for _, w := range wrongWorkers {
		eachPair(t, w.kind+", "+w.check, "NATS+PostgreSQL", long[w.check], func(v *verifier) { v.wantBroken(goWorker(w.kind), w.check, w.likely) })
	}
}

// install installs a language's libraries, and returns the commands of its workers. All three
// are in the table of the examples' README.
func (v *verifier) install(language string) (right, wrong string) {
	row := regexp.MustCompile("(?m)^. " + language + ".*`(.+)`.*`(.+)`.*`(.+)`").FindStringSubmatch(v.read("README.md"))
	install := exec.CommandContext(v.Context(), "sh", "-c", row[1])
	install.Dir = v.dir
	if out, err := install.CombinedOutput(); err != nil {
		v.Fatalf("%s: %v; is %s installed?\n%s", row[1], err, language, out)
	}
	return row[2], row[3]
}

// withClaim turns the command of a right worker into that of the worker with yekbar.claim.
var withClaim = strings.NewReplacer("right", "claim", "Right", "Claim")

func TestVerifyPassesTheClaimFromSQL(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	for _, language := range []string{"Python", "Node.js", "Java"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			v := newVerifier(t, servers.PostgreSQL(t))
			right, _ := v.install(language)
			command := withClaim.Replace(right)
			tables := must.Get(exec.CommandContext(t.Context(), servers.Build(t, "cmd/yekbar"), "migrate", "--database", "postgres://", "--print").Output())
			v.write("schema.sql", v.read("schema.sql")+string(tables))
			v.wantHeld([]string{"sh", "-c", command})
			v.wantShutdownAndConflictHeld(command)
		})
	}
}

func TestVerifyOtherLanguages(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	for _, w := range []wrongWorker{
		{"Python", "kill-before-commit", "one transaction"},
		{"Node.js", "two-workers", "stores it later"},
		{"Java", "unique-violation", "every unique violation"},
	} {
		t.Run(w.kind, func(t *testing.T) {
			t.Parallel()
			v := newVerifier(t, servers.PostgreSQL(t))
			right, wrong := v.install(w.kind)
			v.wantHeld([]string{"sh", "-c", right})
			v.wantShutdownAndConflictHeld(right)
			v.wantBroken([]string{"sh", "-c", wrong}, w.check, w.likely)
		})
	}
}
