package proof_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// An ownVerifier tests a worker of own_workers_test.go. In its flags and wanted texts, @
// stands for the beginning of the fixed names.
type ownVerifier struct {
	*verifier
	style, name string
}

func newOwnVerifier(t *testing.T, database func(testing.TB) string, style, flags string) ownVerifier {
	t.Parallel()
	v := ownVerifier{newVerifier(t, database(t)), style, servers.UniqueName("own")}
	switch {
	case strings.HasPrefix(style, "Kafka"):
		v.broker = servers.Kafka(t)
	case strings.HasPrefix(style, "RabbitMQ"):
		v.broker = servers.RabbitMQ(t)
	case strings.HasPrefix(style, "Redis"):
		v.broker = servers.Redis(t)
	case style == "SQS":
		v.broker = servers.ElasticMQ(t)
	case strings.HasPrefix(style, "NATS pull"):
		v.broker = servers.NATS(t)
	}
	if v.flags = strings.Fields(v.named(flags)); strings.Contains(flags, "tables") {
		v.write("schema.sql", "INSERT INTO stock VALUES ('tea', 100)")
	}
	return v
}

func (v ownVerifier) named(text string) string { return strings.ReplaceAll(text, "@", v.name) }

func (v ownVerifier) worker(kind string) []string { return append(goWorker(kind), v.style, v.name) }

func (v ownVerifier) wantError(status int, flags string, parts ...string) {
	v.Helper()
	_, said := v.run(status, v.worker("claims first"), strings.Fields(v.named(flags))...)
	for _, part := range parts {
		v.wantParts(said, v.named(part))
	}
}

// All runs of a style use the same names, so each one also shows that the last has left nothing.
//
// Each style meets the wrong workers of one or two checks. The check two-workers has its own
// steps for a worker that migrates, so all those styles meet it.
func TestVerifyTakesWorkersAsTheyAre(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	for style, c := range map[string]struct {
		database func(testing.TB) string
		flags    string
		checks   []string
	}{
		"NATS pull, migrations":   {servers.PostgreSQL, "--stream @ --topic @.placed --creates stream,tables", []string{"two-workers"}},
		"NATS push":               {servers.MariaDB, "--topic @.placed --group inventory --creates consumer", []string{"lost-reply", "two-workers"}},
		"Kafka":                   {servers.MySQL, "--topic @ --group @-inventory", []string{"copies", "transient-error"}},
		"Kafka topic, migrations": {servers.PostgreSQL, "--topic @ --group @-inventory --creates topic,tables", []string{"kill-after-commit", "two-workers"}},
		"RabbitMQ, migrations":    {servers.MariaDB, "--topic @ --creates queue,tables", []string{"two-workers", "unique-violation"}},
	} {
		t.Run(style, func(t *testing.T) {
			v := newOwnVerifier(t, c.database, style, c.flags)
			v.wantHeld(v.worker("claims first"))
			for _, name := range c.checks {
				w := wrongWorkers[slices.IndexFunc(wrongWorkers, func(w wrongWorker) bool { return w.check == name })]
				v.wantBroken(v.worker(w.kind), w.check, w.likely)
			}
		})
	}
}

// The worker's stream drops copies for two minutes, which must not hide the mistake.
func TestVerifyCatchesAWorkerWithItsOwnStreamAndTables(t *testing.T) {
	v := newOwnVerifier(t, servers.PostgreSQL, "NATS pull, migrations", "--stream @ --topic @.placed --creates stream,tables --settle 200ms")
	v.wantBroken(v.worker("has no claim"), "copies", "doesn't recognise")
}

func TestVerifyCatchesARedisWorkerWithItsOwnTables(t *testing.T) {
	servers.Long(t)
	v := newOwnVerifier(t, servers.MySQL, "Redis, migrations", "--topic @ --group inventory --creates tables")
	v.wantBroken(v.worker("looks first"), "two-workers", "stores it later")
}

// Only one worker can have a push consumer, and the next one's migration waits for a lock.
func TestVerifyDoesNotTakeAMigrationForASecondWorker(t *testing.T) {
	servers.Long(t)
	v := newOwnVerifier(t, servers.PostgreSQL, "NATS push, migrations", "--topic @.placed --creates consumer,tables")
	text, _ := v.run(4, v.worker("looks first"), "--only", "two-workers", "--timeout", "20s")
	v.wantParts(text, "waits for the first one's locks")
}

func TestVerifySaysWhatTheWorkerDidInstead(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for style, c := range map[string][]string{
		"NATS pull, migrations":   {"", `reads the consumer "inventory" of the stream "@"`, "--stream @ --topic @.NAME --creates stream", "--creates tables"},
		"NATS push":               {"", `looks for a stream for "@.placed"`, "--topic @.placed"},
		"Kafka":                   {"--topic @", `the group "@-inventory" has begun to read "@"`, "--group @-inventory"},
		"Kafka topic, migrations": {"--creates tables --settle 200ms", "--group @-inventory"},
		"RabbitMQ":                {"", `reads the queue "@"`, "--topic @ --creates queue"},
		"Redis":                   {"", `the stream "@" has got the group "inventory"`, "--topic @ --group inventory"},
		"SQS":                     {"", `the queue "@" was created`, "--topic @ --creates queue"},
		"RabbitMQ auto-delete":    {"--topic @ --creates queue", "each crash loses its messages"},
	} {
		t.Run(style, func(t *testing.T) {
			v := newOwnVerifier(t, servers.PostgreSQL, style, c[0])
			switch { // on a shared server, the names of other tests would fill the list
			case strings.HasPrefix(style, "Kafka"):
				v.broker = servers.StartKafka(t, servers.Options{}).URL()
			case style == "Redis":
				v.broker = servers.StartRedis(t, servers.Options{}).URL()
			case style == "SQS":
				v.broker = servers.StartElasticMQ(t, servers.Options{}).URL()
			}
			v.wantError(4, "--timeout 20s", c[1:]...)
		})
	}
}

// Each flag is tried twice: a refusal must not delete what it has found.
func TestVerifyRefusesNamesThatExist(t *testing.T) {
	t.Parallel()
	for style, c := range map[string][]string{
		"NATS pull": {"/@/inventory?ensure=true&stream_subjects=@.>", "--stream @", "--stream @ --creates stream", "--topic @.placed"},
		"Kafka":     {"/@/@-inventory?ensure=true", "--topic @", "--topic @ --creates topic", "--group @-inventory"},
		"RabbitMQ":  {"?queue=@&ensure=true", "--topic @", "--topic @ --creates queue"},
		"Redis":     {"/@/inventory?ensure=true", "--topic @"},
	} {
		t.Run(style, func(t *testing.T) {
			v := newOwnVerifier(t, servers.PostgreSQL, style, "")
			source, err := openSource(t.Context(), v.broker+v.named(c[0]))
			if err == nil {
				err = source.Close(t.Context())
			}
			if err == nil && style == "Kafka" {
				err = makeGroup(t.Context(), v.broker, v.name, v.name+"-inventory")
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, flags := range append(c[1:], c[1:]...) {
				v.wantError(2, flags, `"@`, "exists already")
			}
		})
	}
}

func makeGroup(ctx context.Context, url, topic, group string) error {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(strings.TrimPrefix(url, "kafka://")))
	if err != nil {
		return err
	}
	defer admin.Close()
	return admin.CommitAllOffsets(ctx, group, kadm.Offsets{topic: {0: {Topic: topic}}})
}

func TestVerifyTellsARecordedFailureFromALoss(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	eachPair(t, "records", "NATS+PostgreSQL", []pair{"RabbitMQ+MariaDB"}, func(v *verifier) {
		v.write("schema.sql", v.read("schema.sql")+"CREATE TABLE notes (id VARCHAR(200), status VARCHAR(20));")
		text, _ := v.run(4, goWorker("records failures"), "--only", "unique-violation", shortTimeout)
		v.wantParts(text, "set aside   unique-violation", "notes: id=order-1 status=FAILED", "notes: id=order-2", "--failures", "0 broken, 6 not tested, 1 set aside.")

		v.flags = []string{"--failures", "SELECT id FROM notes"}
		text, _ = v.run(0, goWorker("records failures"), "--only", "transient-error", "--json", "--junit", "report.xml")
		v.wantParts(text, `"verdict":"set aside"`, `"recorded":["id=order-1","id=order-2"],"accepted":true`)
		v.wantParts(v.read("report.xml"), `errors="0"`, "<system-out>")
		v.wantBroken(goWorker("hides errors"), "transient-error", "whose change has failed")

		v.flags = []string{"--failures", "SELECT id FROM inbox"} // a message that succeeds has that row too
		v.wantBroken(goWorker("commits twice"), "transient-error", "keeps its ID")
	})
}
