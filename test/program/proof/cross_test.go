package proof_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// A crossing has one stream, which Go and an example in another language both read.
type crossing struct {
	*verifier
	url, stream string
	js          jetstream.JetStream
	pool        *pgxpool.Pool
}

func newCrossing(v *verifier) *crossing {
	v.database = drivers.MigratedPostgreSQL(v)
	c := &crossing{verifier: v, url: servers.NATS(v), stream: servers.UniqueName("orders")}
	c.pool = must.Get(pgxstore.Open(v.Context(), v.database))
	v.Cleanup(c.pool.Close)
	must.Get(c.pool.Exec(v.Context(), v.read("schema.sql")))

	conn := must.Get(nats.Connect(c.url))
	v.Cleanup(conn.Close)
	c.js = must.Get(jetstream.New(conn))
	must.Get(c.js.CreateStream(v.Context(), jetstream.StreamConfig{Name: c.stream}))
	for _, group := range []string{"go", "example"} {
		must.Get(c.js.CreateConsumer(v.Context(), c.stream, jetstream.ConsumerConfig{Durable: group}))
	}
	return c
}

const (
	oneTea = `{"sku": "tea", "units": 1}`
	// ordersSent is how many different orders send publishes.
	ordersSent = 7
)

// send publishes orders through our publisher, each with a resent copy, and then through a foreign one.
func (c *crossing) send(id, payload string) {
	for _, source := range []string{"", "eu", "us"} {
		c.publishTwice(c.url, yekbar.Message{Source: source, ID: id, Payload: []byte(payload)})
	}
	// Java's client reads no header beyond ASCII.
	c.publishTwice(c.url, yekbar.Message{Source: "/tea%20shop", ID: id + ` "ü"+5%`, Payload: []byte(payload)})

	for _, header := range []nats.Header{
		{"Nats-Msg-Id": {id + "-foreign"}},
		{"Ce-Id": {id + "%"}, "Ce-Source": {"asia"}},
		{"ce-id": {id}, "ce-source": {"/a%20b"}},
		{"ce-id": {id}, "ce-source": {"eu"}, "Nats-Msg-Id": {id + "-copy"}},
	} {
		must.Get(c.js.PublishMsg(c.Context(), &nats.Msg{Subject: c.stream, Header: header, Data: []byte(payload)}))
	}
}

func (c *crossing) publishTwice(url string, m yekbar.Message) {
	m.Topic = c.stream
	resent := m
	resent.Resend = "again"
	publisher := must.Get(natsbroker.OpenPublisher(c.Context(), url))
	must.Succeed(c, publisher.Publish(c.Context(), []*yekbar.Message{&m, &resent}), publisher.Close(c.Context()))
}

func (c *crossing) awaitAcknowledged(group string) {
	await.Success(c, func() error {
		info := must.Get(c.js.Consumer(c.Context(), c.stream, group)).CachedInfo()
		if info.NumPending > 0 || info.NumAckPending > 0 {
			return fmt.Errorf("%s has acknowledged up to message %d, and has got %d", group, info.AckFloor.Stream, info.Delivered.Stream)
		}
		return nil
	})
}

// runGo lets Yekbar's worker take one unit for each order.
func (c *crossing) runGo() {
	consumer := must.Get(yekbar.NewConsumer("inventory", pgxstore.New(c.pool, pgxstore.Config{}), func(ctx context.Context, tx pgx.Tx, _ *yekbar.Message) error {
		_, err := tx.Exec(ctx, "UPDATE stock SET units = units - 1")
		return err
	}, yekbar.Config{}))
	w := must.Get(worker.New(must.Get(natsbroker.OpenSource(c.Context(), c.url+"/"+c.stream+"/go")), consumer, worker.Config{}))

	ctx, stop := context.WithCancel(c.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	c.awaitAcknowledged("go")
	stop()
	must.Succeed(c, <-ended)
	if dead := w.Stats().SetAside; dead > 0 {
		c.Errorf("Go has set %d messages aside", dead)
	}
}

func (c *crossing) runExample(command string) {
	login := c.pool.Config().ConnConfig
	cmd := exec.CommandContext(c.Context(), "sh", "-c", "exec "+command)
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), "DATABASE_URL="+c.database, "BROKER_URL="+c.url, "BROKER_STREAM="+c.stream, "BROKER_GROUP=example",
		fmt.Sprintf("DATABASE_JDBC_URL=jdbc:postgresql://%s:%d/%s?user=%s&password=%s", login.Host, login.Port, login.Database, login.User, login.Password))

	example := subprocess.Launch(c, cmd)
	c.awaitAcknowledged("example")
	_ = example.Stop(syscall.SIGKILL) // it reports the kill
}

func (c *crossing) wantTaken(want int) {
	c.Helper()
	var taken int
	must.Succeed(c, c.pool.QueryRow(c.Context(), "SELECT 100 - units FROM stock").Scan(&taken))
	if taken != want {
		c.Errorf("%d units are taken, want %d", taken, want)
	}
}

func TestAMessageHasOneIdentityInAllLanguages(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, language := range []string{"Python", "Node.js", "Java"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			v := newVerifier(t, "")
			withInbox, _ := v.install(language)

			alone := newCrossing(v)
			alone.send("1001", oneTea)
			alone.runExample(withInbox)
			alone.wantTaken(ordersSent)

			both := newCrossing(v)
			both.send("1001", oneTea)
			both.send("1002", "\x08\x96\x01\x00")
			both.runGo()
			both.send("1003", oneTea) // the example gets these first
			both.runExample(withClaim.Replace(withInbox))
			both.wantTaken(3 * ordersSent)
			both.runGo()
			both.wantTaken(3 * ordersSent)
		})
	}
}

// snippetUser calls the snippet of the manual after a SELECT, as a real program does. Then it tries
// psycopg's default connection, which the snippet must refuse.
const snippetUser = `
async def take_ten(db, source):
    await db.execute("SELECT 1")
    for n in range(20):
        await take_stock(db, types.SimpleNamespace(source=source, id=str(n // 2)), b'` + oneTea + `')
    await db.close()

async def main(url):
    await take_ten(await connect(url), "eu")
    with contextlib.suppress(RuntimeError):
        await take_ten(await psycopg.AsyncConnection.connect(url), "us")
        sys.exit("the default connection was accepted")

asyncio.run(main(sys.argv[1]))
`

func TestTheManualsClaimFromSQLCommits(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(string(must.Get(os.ReadFile("../../../docs/send/from-sql.md"))), "## Claim messages from SQL")
	program := "import asyncio, contextlib, json, psycopg, sys, types\n"
	for _, block := range regexp.MustCompile("(?s)```python\n(.*?)```").FindAllStringSubmatch(section, -1) {
		program += block[1]
	}

	c := newCrossing(newVerifier(t, ""))
	if out, err := exec.CommandContext(t.Context(), servers.Python(t), "-c", program+snippetUser, c.database).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c.wantTaken(10)
}
