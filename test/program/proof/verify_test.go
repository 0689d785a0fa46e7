package proof_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// eachPair runs a subtest with each broker and each database. Only the pairs that match
// short belong to the short tests.
func eachPair(t *testing.T, name, short string, run func(*verifier)) {
	type urls = map[string]func(testing.TB) string
	for b, broker := range (urls{"NATS": servers.NATS, "Kafka": servers.Kafka, "RabbitMQ": servers.RabbitMQ}) {
		for d, database := range (urls{"PostgreSQL": servers.PostgreSQL, "MariaDB": servers.MariaDB, "MySQL": servers.MySQL}) {
			t.Run(name+"/"+b+"+"+d, func(t *testing.T) {
				if !regexp.MustCompile(short).MatchString(b + "+" + d) {
					servers.Long(t)
				}
				t.Parallel()
				v := newVerifier(t, database(t))
				v.broker = broker(t)
				run(v)
			})
		}
	}
}

// With -count=20 this shows that there are no false alarms.
func TestVerifyPassesRightWorkers(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	short := []string{"NATS.PostgreSQL", "Kafka.PostgreSQL", "RabbitMQ.MariaDB"}
	for i, kind := range rightWorkers {
		eachPair(t, kind, short[i], func(v *verifier) { v.wantHeld(goWorker(kind)) })
	}
}

// The errors that verify raises must work on MySQL with the settings of hosted servers.
func TestVerifyWithGTIDs(t *testing.T) {
	t.Parallel()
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
	for _, w := range wrongWorkers {
		eachPair(t, w.kind+", "+w.check, "NATS.PostgreSQL", func(v *verifier) { v.wantBroken(goWorker(w.kind), w.check, w.likely) })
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
