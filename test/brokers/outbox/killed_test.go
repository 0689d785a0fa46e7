package outbox

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// TestRelaysAreKilled runs three relays in processes of their own. They are killed
// before they publish, before they record a result, and at random moments. They are
// stopped for longer than their lease, and go on. Answers of the broker are lost.
//
// Each committed message must arrive, and none of a transaction that was rolled back.
// Repeats must have the same ID. Apart from them, the messages of each key must
// arrive in order.
func TestRelaysAreKilled(t *testing.T) {
	for _, d := range databases {
		for _, s := range sites {
			if s.name != "NATS" && d.name != "PostgreSQL" {
				continue // one broker for each database and one database for each broker are enough
			}
			k := killing{changes: 25, deaths: 8, lease: 2 * time.Second}
			if s.name == "NATS" && !testing.Short() {
				k = killing{changes: 60, deaths: 24, lease: time.Second}
			}
			t.Run(d.name+" to "+s.name, func(t *testing.T) {
				longOnMySQL(t, d.name)
				t.Parallel()
				servers.Lease(t, k.lease)
				k.run(t, d.name, d.url(t), s)
			})
		}
	}
}

const (
	writers = 4
	keys    = 5 // of each writer
)

// killing is one run of the test.
type killing struct {
	changes int // least number of transactions of each writer
	deaths  int // of relays; after that they may live
	lease   time.Duration

	died atomic.Int64
}

func (k *killing) run(t *testing.T, name, url string, s site) {
	db, err := openNamed(name, url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(db.close)
	if err := db.backend.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	to := s.prepare(t, s.shared(t))
	stop := make(chan struct{})
	var keeper sync.WaitGroup
	keeper.Go(func() {
		k.keep(t, relayChild{Database: name, URL: url, Broker: s.name, Publisher: to.publisher, Batch: 5, Lease: k.lease}, stop)
	})
	var wait sync.WaitGroup
	committed := make([]map[string]int, writers)
	for w := range writers {
		wait.Go(func() { committed[w] = k.write(t, db, to.topic, w) })
	}
	wait.Wait()
	want := map[string]int{}
	for _, c := range committed {
		for key, n := range c {
			want[key] = n
		}
	}
	drained(t, db)
	close(stop)
	keeper.Wait()
	if n := int(k.died.Load()); n < k.deaths/2 {
		t.Errorf("only %d relays died", n)
	}
	to.arrivals.check(t, want)
}

// write adds messages of this writer's keys, in transactions of which some are rolled
// back. It ends after k.changes transactions, but not before enough relays have died.
// It returns how many messages of each key were committed.
func (k *killing) write(t *testing.T, db *database, topic string, writer int) map[string]int {
	random := rand.New(rand.NewPCG(uint64(writer), 7))
	n := map[string]int{}
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for i := 0; i < k.changes || i < 20*k.changes && int(k.died.Load()) < k.deaths/2; i++ {
		<-pace.C
		commit := random.IntN(5) > 0
		added := map[string]int{}
		var ms []*yekbar.Message
		for range 1 + random.IntN(4) {
			key := fmt.Sprintf("key-%d-%d", writer, random.IntN(keys))
			added[key]++
			text := fmt.Sprint(n[key] + added[key])
			if !commit {
				text = "never"
			}
			ms = append(ms, &yekbar.Message{Topic: topic, OrderingKey: key, Payload: []byte(text)})
		}
		err := db.add(t.Context(), commit, ms...)
		for tries := 0; errors.Is(err, yekbar.ErrUnavailable) && tries < 20; tries++ { // SQLite has one writer, and that is a relay at the moment
			err = db.add(t.Context(), commit, ms...)
		}
		if err != nil {
			t.Errorf("change %d: %v", i, err)
			return n
		}
		if commit {
			for key, m := range added {
				n[key] += m
			}
		}
	}
	return n
}

// keep keeps three relays running until stop is closed. Until k.deaths have died, it
// kills them, or stops them for a while.
func (k *killing) keep(t *testing.T, child relayChild, stop <-chan struct{}) {
	var relays [3]*subprocess.Process
	died := 0
	start := func(i int) {
		child.Deadly = died < k.deaths
		relays[i] = subprocess.Start(t, relayRole, child)
	}
	for i := range relays {
		start(i)
	}
	tick := time.NewTicker(150 * time.Millisecond)
	defer tick.Stop()
	for n := 0; ; n++ {
		i := n % len(relays)
		select {
		case <-stop:
			for _, r := range relays {
				r.Signal(syscall.SIGTERM)
				<-r.Ended()
			}
			return
		case <-relays[i].Ended(): // usually killed by a signal
			died++
			k.died.Store(int64(died))
			start(i)
		case <-tick.C:
			switch r := relays[i]; {
			case died >= k.deaths:
			case n%7 == 0:
				r.Signal(syscall.SIGKILL)
			case n%11 == 0:
				r.Signal(syscall.SIGSTOP)
				time.AfterFunc(k.lease*3/2, func() { r.Signal(syscall.SIGCONT) }) // after its lease has ended
			}
		}
	}
}

func drained(t *testing.T, db *database) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for range 2400 {
		s, err := db.queue().Stats(t.Context())
		if err == nil && s.Waiting+s.Scheduled+s.Dead == 0 {
			return
		}
		<-tick.C
	}
	s, err := db.queue().Stats(t.Context())
	for row, err := range db.queue().Rows(t.Context(), outboxtable.Filter{Limit: 10}) {
		t.Logf("%+v, %v", row, err)
	}
	t.Fatalf("the outbox is not empty after two minutes: %+v, %v", s, err)
}
