package proof_test

import (
	"strings"
	"testing"

	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// The exit statuses of verify.
const (
	held          = 0
	broken        = 1
	couldNotJudge = 4
)

// A verdict says what verify must find about a worker. It follows from the worker's code,
// so if a test fails, don't change it to what verify says.
type verdict struct {
	kind  string // see handWritten
	style string // see ownWorker; "": the worker uses Yekbar's adapter
	flags string // @ stands for the worker's fixed name, and # for the address of Redis

	status int
	says   string

	broker   func(testing.TB) string // default: the embedded one
	database func(testing.TB) string // default: PostgreSQL
	tables   string                  // further ones
	state    string                  // default: the stock
	long     bool                    // it is not among the short tests
}

func at(url string) func(testing.TB) string { return func(testing.TB) string { return url } }

const (
	transient  = "--only transient-error --timeout 16s"
	killBefore = "--only kill-before-commit --timeout 16s"
	kafkaNames = " --topic @ --group @-inventory"
	redisNames = " --topic @ --group inventory"
	stripe     = "http://127.0.0.1/hooks/stripe/?format=stripe"

	ledger = "CREATE TABLE ledger (n SERIAL, id VARCHAR(40) PRIMARY KEY, units INT, UNIQUE (n));"
)

var verdicts = map[string]verdict{
	// Each statement fails in turn.
	"ignores the error of COMMIT":          {kind: "ignores the error of COMMIT", flags: transient, status: broken, says: "ignores the error of COMMIT"},
	"ignores the error of COMMIT on MySQL": {kind: "ignores the error of COMMIT", database: servers.MySQL, flags: transient, status: broken, says: "ignores the error of COMMIT", long: true},
	"trusts a COMMIT without a reply":      {kind: "trusts a COMMIT without a reply", flags: transient, status: broken, says: "The connection breaks before", long: true},
	"remembers the ID before COMMIT":       {kind: "remembers the ID before COMMIT", database: servers.MariaDB, flags: transient, status: broken, says: "remembers the ID in memory"},
	"takes a failed claim for a duplicate": {kind: "takes a failed claim for a duplicate", flags: transient, status: broken, says: `the statement "INSERT INTO inbox VALUES ..."`},
	"takes a failed look for a duplicate":  {kind: "takes a failed look for a duplicate", database: servers.MariaDB, flags: transient, status: broken, says: "takes it for a duplicate", long: true},
	"leaves a failure to the lease":        {kind: "leaves a failure to the lease", status: held, long: true},
	"commits Kafka's offsets by a timer":   {kind: "claims first", style: "Kafka auto-commit", broker: servers.Kafka, flags: "--only kill-before-commit --timeout 24s" + kafkaNames, status: broken, says: "automatic commit"},
	"goes on after an error on Kafka":      {kind: "claims first", style: "Kafka goes on", broker: servers.Kafka, flags: "--only transient-error --timeout 20s" + kafkaNames, status: broken, says: "an offset acknowledges all earlier messages", long: true},

	// No copy of ours may hide a loss.
	"hides errors, and needs 1.5 s":      {kind: "hides errors", flags: transient + " --env HANDLING_TAKES=1.5s", status: broken, says: "whose change has failed"},
	"hides errors, and needs 7 s":        {kind: "hides errors", flags: "--only unique-violation --timeout 30s --env HANDLING_TAKES=7s", status: broken, long: true},
	"hides errors, and needs 7 s on SQS": {kind: "hides errors", broker: servers.ElasticMQ, flags: "--only unique-violation --timeout 30s --env HANDLING_TAKES=7s", status: broken, long: true},
	"hides errors after a pause of 8 s":  {kind: "hides errors", flags: "--only transient-error --env ERROR_TAKES=8s", status: broken, says: "whose change has failed", long: true},

	// "Later" is not "never".
	"stores first, and starts in 3 s":         {kind: "stores first", tables: jobsTable, flags: "--only kill-before-commit --env START_TAKES=3s", status: held},
	"stores first, and retries after 30 s":    {kind: "stores first", tables: jobsTable, flags: "--only kill-after-commit,unique-violation --env START_TAKES=3s --env RETRY_AFTER=30s", status: held, long: true},
	"stores first, and retries at once":       {kind: "stores first", tables: jobsTable, status: held, long: true},
	"stores first, and retries after an hour": {kind: "stores first", tables: jobsTable, flags: transient + " --env RETRY_AFTER=1h", status: couldNotJudge, says: "keeps reading that table. If it makes the change later, raise --timeout"},
	"stores first, and gives up":              {kind: "stores first, and gives up", tables: jobsTable, flags: transient, status: broken, says: "whose change has failed", long: true},
	"stores each copy, and polls every 5 s":   {kind: "stores first", tables: strings.Replace(jobsTable, " PRIMARY KEY", "", 1), flags: "--only copies --timeout 30s --env POLL_EVERY=5s", status: broken, says: "doesn't recognise", long: true},
	"retries after 30 s":                      {kind: "claims first", flags: "--only unique-violation --env RETRY_AFTER=30s", status: held, long: true},
	"retries after an hour":                   {kind: "claims first", flags: transient + " --env RETRY_AFTER=1h", status: couldNotJudge, says: "If it tries again later, raise --timeout", long: true},

	// Only a key that exists is violated.
	"its only key is the ID":          {kind: "keeps a ledger", tables: ledger, state: "SELECT id, units FROM ledger", flags: "--only unique-violation", status: held, says: "no other unique key"},
	"its only key is the ID on MySQL": {kind: "keeps a ledger", database: servers.MySQL, tables: ledger, state: "SELECT id, units FROM ledger", flags: "--only unique-violation", status: held, says: "no other unique key"},
	"its ledger has another key":      {kind: "keeps a ledger", database: servers.MariaDB, tables: ledger + "CREATE UNIQUE INDEX amounts ON ledger (units);", state: "SELECT id, units FROM ledger", flags: "--only unique-violation --timeout 16s", status: broken, says: "ledger (units)", long: true},

	// The advice must name the cause.
	"marks in Redis":                {kind: "marks in Redis", flags: "--timeout 16s --env REDIS=# --env PREFIX=@", status: couldNotJudge, says: "The same messages have changed it in the first run"},
	"marks in Redis, with a prefix": {kind: "marks in Redis", flags: killBefore + " --env REDIS=# --env PREFIX={DATABASE_NAME}", status: broken, says: "A mark in Redis or in memory can't be committed", long: true},
	"needs a content type":          {kind: "needs a content type", flags: "--timeout 16s", status: couldNotJudge, says: "Most frameworks need a content type"},

	// A right and a wrong worker for each further broker.
	"Redis, right":                       {kind: "claims first", style: "Redis", broker: servers.Redis, flags: redisNames, status: held, long: true},
	"Redis, takes nothing over":          {kind: "claims first", style: "Redis without taking over", broker: servers.Redis, flags: killBefore + redisNames, status: broken, says: "XAUTOCLAIM"},
	"Redis, with Yekbar":                 {kind: "yekbar", broker: servers.Redis, status: held},
	"SQS, with Yekbar":                   {kind: "yekbar", broker: servers.ElasticMQ, flags: "--topic @.fifo", status: held},
	"SQS, acknowledges first":            {kind: "acknowledges first", broker: servers.ElasticMQ, flags: killBefore, status: broken, says: "before the change is committed"},
	"SQS, creates its queue":             {kind: "claims first", style: "SQS", broker: servers.ElasticMQ, flags: "--topic @ --creates queue --only copies,kill-before-commit,two-workers", status: held, long: true},
	"SQS, hides a message for an hour":   {kind: "claims first", style: "SQS", broker: servers.ElasticMQ, flags: killBefore + " --topic @ --creates queue --env RETRY_AFTER=1h", status: couldNotJudge, says: "its own visibility timeout", long: true},
	"Stripe, right":                      {kind: "claims first", style: "endpoint", broker: at(stripe), status: held},
	"Stripe, answers first":              {kind: "acknowledges first", broker: at(stripe), flags: killBefore, status: broken, says: "before the change is committed"},
	"Stripe, knows an event by its body": {kind: "knows a message by its body", style: "endpoint", broker: at(stripe), flags: "--only copies", status: broken, says: "doesn't recognise"},
	"Stripe, with Yekbar":                {kind: "yekbar", broker: at(stripe), status: held, long: true},
	"Stripe, at another path":            {kind: "claims first", style: "endpoint", broker: at("http://127.0.0.1/wrong?format=stripe"), status: couldNotJudge, says: "The last answer was 404"},
}

func TestVerifyGivesTheTrueVerdict(t *testing.T) {
	t.Parallel()
	servers.ShareSlot(t) // these runs mostly wait
	for name, want := range verdicts {
		t.Run(name, func(t *testing.T) {
			if want.long {
				servers.Long(t)
			}
			t.Parallel()
			report, said := want.run(t)
			if !strings.Contains(report+said, want.says) {
				t.Errorf("%q is missing in:\n%s%s", want.says, said, report)
			}
		})
	}
}

func (want verdict) run(t *testing.T) (report, said string) {
	if want.database == nil {
		want.database = servers.PostgreSQL
	}
	v := newVerifier(t, want.database(t))
	v.write("schema.sql", v.read("schema.sql")+want.tables)
	if want.state != "" {
		v.state = want.state
	}
	if want.broker != nil {
		v.broker = want.broker(t)
	}

	name := servers.UniqueName("own")
	flags := strings.ReplaceAll(want.flags, "@", name)
	if strings.Contains(flags, "#") {
		flags = strings.ReplaceAll(flags, "#", strings.TrimPrefix(servers.Redis(t), "redis://"))
	}
	worker := goWorker(want.kind)
	if want.style != "" {
		worker = append(worker, want.style, name)
	}
	return v.run(want.status, worker, strings.Fields(flags)...)
}
