package outbox

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// lines is a log whose lines a test can search.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, string(p))
	return len(p), nil
}

func (l *lines) having(text string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.all {
		if strings.Contains(line, text) {
			found = append(found, line)
		}
	}
	return found
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// numbering adds messages. Those of a key have the payloads 1, 2, …
type numbering struct {
	db    *database
	topic string
	count map[string]int
}

func (n *numbering) add(t testing.TB, keys ...string) {
	t.Helper()
	var ms []*yekbar.Message
	for _, key := range keys {
		n.count[key]++
		ms = append(ms, &yekbar.Message{Topic: n.topic, OrderingKey: key, Payload: []byte(fmt.Sprint(n.count[key]))})
	}
	if err := n.db.add(t.Context(), true, ms...); err != nil {
		t.Fatal(err)
	}
}

func (n *numbering) addEach(t testing.TB, keys int) {
	t.Helper()
	var all []string
	for i := range keys {
		all = append(all, fmt.Sprint("key-", i))
	}
	n.add(t, all...)
}

// TestBrokerIsKilled kills a broker while a relay is publishing, and starts it again.
// That must count no attempts. Everything must arrive, in order. Messages for another
// destination must not wait.
func TestBrokerIsKilled(t *testing.T) {
	for _, s := range sites {
		if s.start == nil {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			server := s.start(t)
			to := s.prepare(t, server.URL())
			db, _ := openShop(t)
			other, log := &sink{counts: map[string]int{}}, &lines{}
			stop := run(t, db, s.publisherTo(t, to), outbox.RelayConfig{
				Batch: 10, Lease: 5 * time.Second, PollMax: 50 * time.Millisecond, MaxAttempts: 1, Logger: log.logger(),
				Routes: []outbox.Route{{Pattern: "elsewhere", To: other}},
			})
			n := &numbering{db, to.topic, map[string]int{}}
			for range 5 {
				n.addEach(t, 10)
			}
			await.True(t, time.Minute, "the first are sent", func() bool {
				s, err := db.queue().Stats(t.Context())
				return err == nil && s.Waiting < 50
			})
			down := server.Kill
			if s.gently != "" {
				down = server.Stop
			}
			ended := make(chan error, 1)
			go func() { ended <- down() }()
			for range 10 { // while it stops
				n.addEach(t, 10)
			}
			if err := <-ended; err != nil {
				t.Fatal(err)
			}
			await.True(t, time.Minute, "the relay logs the outage", func() bool { return len(log.having("a destination is unavailable")) > 0 })
			n.addEach(t, 10)
			before := other.total()
			if err := db.add(t.Context(), true, &yekbar.Message{Topic: "elsewhere"}, &yekbar.Message{Topic: "elsewhere", OrderingKey: "key-1"}); err != nil {
				t.Fatal(err)
			}
			await.True(t, time.Minute, "the other destination", func() bool { return other.total() == before+2 })
			if err := server.Restart(); err != nil {
				t.Fatal(err)
			}
			n.addEach(t, 10)
			drained(t, db)
			to.arrivals.check(t, n.count)
			stop()
			if failed := log.having(`msg="yekbar/outbox: a message`); len(failed) > 0 {
				t.Errorf("%d messages failed, such as %s", len(failed), failed[0])
			}
		})
	}
}

// serverWithSizeLimit returns a server that refuses a message of 2 MiB. A stock Mosquitto takes it.
func (s site) serverWithSizeLimit(t testing.TB) string {
	if s.name != "MQTT" {
		return s.shared(t)
	}
	return servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"max_packet_size": "1048576"}}).URL()
}

// TestTooLargeForTheBroker publishes a message that is too large for each broker. It
// must be dead at once. Its key goes on, or waits for a person, as configured.
func TestTooLargeForTheBroker(t *testing.T) {
	for _, s := range sites {
		for _, hold := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, GoOn=%v", s.name, !hold), func(t *testing.T) {
				if hold && s.name != "NATS" {
					servers.Long(t) // GoOn doesn't depend on the broker
				}
				t.Parallel()
				to := s.prepare(t, s.serverWithSizeLimit(t))
				db, _ := openShop(t)
				n := &numbering{db, to.topic, map[string]int{}}
				n.add(t, "a", "b")
				large := &yekbar.Message{Topic: to.topic, OrderingKey: "a", Payload: make([]byte, 2<<20)}
				if err := db.add(t.Context(), true, large); err != nil {
					t.Fatal(err)
				}
				want := map[string]int{"a": 1, "b": 2}
				n.add(t, "a", "b", "a")
				if !hold {
					want = map[string]int{"a": 3, "b": 2}
				}
				run(t, db, s.publisherTo(t, to), outbox.RelayConfig{PollMax: 50 * time.Millisecond, GoOn: !hold})
				to.arrivals.check(t, want)
				await.True(t, time.Minute, "one dead row", func() bool { // the relay records it after the others have arrived
					stats, err := db.queue().Stats(t.Context())
					return err == nil && stats.Dead == 1
				})
				queue := db.queue()
				found := 0
				for row, err := range queue.Rows(t.Context(), outboxtable.Filter{State: outboxtable.Dead}) {
					if err != nil {
						t.Fatal(err)
					}
					if found++; row.Attempts != 1 || len(row.Errors) != 1 || !strings.Contains(row.Errors[0], "too large") {
						t.Errorf("the dead row has %d attempts and the errors %q", row.Attempts, row.Errors)
					}
					if err := queue.Discard(t.Context(), row.Position, storage.AnyVersion, yekbar.Actor{Name: "ada", Reason: "sent in pieces"}); err != nil {
						t.Fatal(err)
					}
				}
				if found != 1 {
					t.Errorf("%d rows are dead", found)
				}
				drained(t, db)
				to.arrivals.check(t, n.count)
			})
		}
	}
}

// TestUnroutableArrivesAfterTheBind publishes to RabbitMQ before a queue is bound.
// RabbitMQ confirms such messages and drops them. They must count as failed, and
// arrive after the queue was bound. Messages of another queue must not wait.
func TestUnroutableArrivesAfterTheBind(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	exchange, queue := servers.UniqueName("shop"), servers.UniqueName("late")
	s := siteNamed("RabbitMQ")
	// The source creates exchange, queue and binding.
	bind := func(queue, key string) *arrivals {
		return reading(t, fmt.Sprintf("%s?ensure=true&single_active=true&queue=%s&exchange=%s&exchange_type=direct&keys=%s", server, queue, exchange, key), rabbitbroker.OpenSource)
	}
	early := bind(servers.UniqueName("early"), "early")
	db, _ := openShop(t)
	n, m := &numbering{db, "late", map[string]int{}}, &numbering{db, "early", map[string]int{}}
	n.add(t, "a", "b", "a")
	m.add(t, "c", "d", "c")
	log := &lines{}
	run(t, db, s.publisherTo(t, place{publisher: server + "?exchange=" + exchange}), outbox.RelayConfig{
		PollMax: 50 * time.Millisecond, Logger: log.logger(), Backoff: yekbar.Backoff{Min: 200 * time.Millisecond, Max: time.Second},
	})
	early.check(t, m.count)
	attempts := 0
	await.True(t, time.Minute, "three attempts", func() bool {
		for row, err := range db.queue().Rows(t.Context(), outboxtable.Filter{Topic: "late", OrderingKey: "b"}) {
			if err != nil {
				t.Fatal(err)
			}
			attempts = row.Attempts
			if attempts > 0 && !strings.Contains(row.Errors[0], "not routed") {
				t.Fatalf("it failed with %q", row.Errors)
			}
		}
		return attempts >= 3
	})
	if len(log.having("a message was not sent")) == 0 {
		t.Error("the failures were not logged")
	}
	late := bind(queue, "late")
	drained(t, db)
	late.check(t, n.count)
}
