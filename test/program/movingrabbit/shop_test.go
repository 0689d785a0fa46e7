package movingrabbit_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

const waitLimit = 2 * time.Minute

// A shop has what surrounds the service: its database, its producer, and the queue of another
// team, which gets its announcements.
type shop struct {
	*testing.T
	settings
	db          *pgxpool.Pool
	ch          *amqp.Channel
	downstream  string
	sent        atomic.Int64
	stopTraffic func()
}

func newShop(t *testing.T, args amqp.Table) *shop {
	s := &shop{T: t, downstream: servers.UniqueName("labels"), settings: settings{
		Database: servers.PostgreSQL(t), Server: servers.RabbitMQ(t), Queue: servers.UniqueName("pricing"), Exchange: servers.UniqueName("shop"),
	}}
	s.SourceURL = s.fromGuide("amqp://HOST/?queue=")
	s.PublisherURL = s.fromGuide("amqp://HOST/?exchange=")

	s.db = must.Get(pgxpool.New(t.Context(), s.Database))
	t.Cleanup(s.db.Close)
	s.exec("CREATE TABLE inbox (message_id text PRIMARY KEY)")
	s.exec("CREATE TABLE bookings (n serial, id text, sku text, cents int)")

	conn := must.Get(amqp.Dial(s.Server))
	t.Cleanup(func() { must.Succeed(t, conn.Close()) })
	s.ch = must.Get(conn.Channel())
	must.Succeed(t, s.ch.Confirm(false))
	must.Succeed(t, s.ch.ExchangeDeclare(s.Exchange, "topic", true, true, false, false, nil))
	s.bind(s.Queue, "price.changed", args)
	s.bind(s.downstream, "price.booked", nil)

	s.startTraffic()
	return s
}

func (s *shop) bind(queue, key string, args amqp.Table) {
	must.Get(s.ch.QueueDeclare(queue, true, false, false, false, args))
	must.Succeed(s, s.ch.QueueBind(queue, key, s.Exchange, false, nil))
	s.Cleanup(func() { must.Get(s.ch.QueueDelete(queue, false, false, false)) })
}

// fromGuide returns the line of the guide that begins so, with the names of this test.
func (s *shop) fromGuide(beginning string) string {
	names := strings.NewReplacer("amqp://HOST", s.Server, "queue=pricing", "queue="+s.Queue, "exchange=shop", "exchange="+s.Exchange, "'", "")
	for line := range strings.Lines(string(must.Get(os.ReadFile("../../../docs/develop/moving-rabbitmq.md")))) {
		if text := strings.TrimSpace(line); strings.HasPrefix(text, beginning) {
			return names.Replace(text)
		}
	}
	s.Fatalf("no line of the guide begins with %q", beginning)
	return ""
}

// yekbar runs a command as the guide prints it.
func (s *shop) yekbar(command string) {
	s.Helper()
	cmd := exec.Command(servers.Build(s, "cmd/yekbar"), strings.Fields(s.fromGuide("yekbar " + command))[1:]...)
	cmd.Env = []string{"YEKBAR_DATABASE=" + s.Database}
	out, err := cmd.CombinedOutput()

	// doctor rightly objects to the test's database, which runs without fsync.
	onlyFsync := strings.Count(string(out), "\nproblem ") == 1 && strings.Contains(string(out), "fsync is off")
	if err != nil && !onlyFsync {
		s.Fatalf("yekbar %s: %v\n%s", command, err, out)
	}
}

func (s *shop) exec(statement string) { must.Get(s.db.Exec(s.Context(), statement)) }

func (s *shop) count(from string) (n int) {
	must.Succeed(s, s.db.QueryRow(s.Context(), "SELECT count(*) FROM "+from).Scan(&n))
	return n
}

// send publishes the price of this number. Five in a row are for one article.
func (s *shop) send(n int) {
	p := price{ID: fmt.Sprint("price-", n), SKU: fmt.Sprint("article-", n/5%4), Cents: n}
	if err := publish(s.ch, s.Exchange, "price.changed", p); err != nil {
		s.Error(err)
	}
}

func (s *shop) startTraffic() {
	ctx, cancel := context.WithCancel(s.Context())
	var producer sync.WaitGroup
	producer.Go(func() {
		for wait.For(ctx, 100*time.Millisecond) {
			for range 5 {
				s.send(int(s.sent.Add(1)))
			}
		}
	})
	s.stopTraffic = func() {
		cancel()
		producer.Wait()
	}
	s.Cleanup(s.stopTraffic)
}

// pileUp waits for more new messages than two consumers prefetch.
func (s *shop) pileUp() {
	target := s.sent.Load() + 120
	await.True(s, waitLimit, "a backlog", func() bool { return s.sent.Load() >= target })
}

// catchUp waits until the present messages and ten further ones are booked. It returns the
// number of the last one.
func (s *shop) catchUp() int {
	s.Helper()
	last := int(s.sent.Load()) + 10
	s.awaitBooked(last)
	return last
}

func (s *shop) awaitBooked(last int) {
	s.Helper()
	await.True(s, waitLimit, "every price is booked", func() bool {
		return s.count(fmt.Sprintf("(SELECT DISTINCT id FROM bookings WHERE cents <= %d) b", last)) == last
	})
}

func (s *shop) awaitEmptyOutbox() {
	await.True(s, waitLimit, "the outbox is empty", func() bool { return s.count(unsent) == 0 })
}

const unsent = "yekbar.outbox_messages WHERE state <> 'sent'"

func (s *shop) booked() []price {
	rows := must.Get(s.db.Query(s.Context(), "SELECT id, sku, cents FROM bookings ORDER BY n"))
	return must.Get(pgx.CollectRows(rows, pgx.RowToStructByPos[price]))
}

// announced empties the other team's queue.
func (s *shop) announced() (all []price) {
	for {
		d, found, err := s.ch.Get(s.downstream, true)
		must.Succeed(s, err)
		if !found {
			return all
		}
		var p price
		must.Succeed(s, json.Unmarshal(d.Body, &p))
		if d.MessageId != p.ID || d.Type != "price.booked" || d.ContentType != "application/json" || d.DeliveryMode != amqp.Persistent {
			s.Fatalf("an announcement differs from those of the old service: %+v", d)
		}
		all = append(all, p)
	}
}

type faults struct{ lost, doubled, reversed int }

func (s *shop) faultsOf(prices []price) (f faults) {
	seen, latest := map[string]bool{}, map[string]int{}
	for _, p := range prices {
		switch {
		case seen[p.ID]:
			f.doubled++
		case p.Cents < latest[p.SKU]:
			f.reversed++
		default:
			latest[p.SKU] = p.Cents
		}
		seen[p.ID] = true
	}
	f.lost = int(s.sent.Load()) - len(seen)
	return f
}
