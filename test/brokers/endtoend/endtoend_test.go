package endtoend

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

var (
	rounds  = flag.Int("rounds", 3, "how often everything is measured")
	scale   = flag.Float64("scale", 1, "factor of the numbers of messages")
	brokers = flag.String("brokers", "", "comma-separated beginnings of names; default all")
)

// pgbenchTime is how long pgbench runs before each broker's measurements.
const pgbenchTime = 3 * time.Second

func TestMain(m *testing.M) {
	// The AWS SDK must not ask the machine's metadata service for credentials.
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	subprocess.Role("worker", runMemoryWorker)
	subprocess.Role("membroker", runMembroker)
	subprocess.Role("relay", runMemoryRelay)
	subprocess.Role("stopped shop", runStoppedShop)
	os.Exit(servers.Main(m))
}

// chosen reports whether the flag -brokers includes a name.
func chosen(name string) bool {
	return slices.ContainsFunc(strings.Split(*brokers, ","), func(start string) bool { return strings.HasPrefix(name, start) })
}

// A bench has a database and the targets whose servers have started.
type bench struct {
	database *database
	targets  []target
	urls     map[servers.Kind]string
	missing  []error // why the other servers are missing
}

// roomForBacklog lets Mosquitto keep the messages that a benchmark publishes before its worker starts.
var roomForBacklog = map[string]string{"max_queued_messages": "100000"}

func newBench(t testing.TB, wanted func(target) bool) *bench {
	t.Helper()
	b := &bench{database: newDatabase(t), urls: map[servers.Kind]string{}}
	failed := map[servers.Kind]error{}
	var starting sync.WaitGroup
	var mu sync.Mutex
	b.urls[""], b.urls[servers.KindPostgreSQL] = "", b.database.url
	started := map[servers.Kind]bool{"": true, servers.KindPostgreSQL: true}
	for _, target := range targets() {
		kind := target.server
		if started[kind] || !wanted(target) {
			continue
		}
		started[kind] = true
		starting.Go(func() {
			var options servers.Options
			if kind == servers.KindMosquitto {
				options.Settings = roomForBacklog
			}
			s, err := servers.Start(t.Context(), kind, options) // Main stops it
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed[kind] = err
				return
			}
			b.urls[kind] = s.URL()
		})
	}
	starting.Wait()
	for kind, err := range failed {
		if missing := (*servers.MissingError)(nil); !errors.As(err, &missing) || servers.Required() {
			t.Fatalf("start %s: %v", kind, err)
		}
		b.missing = append(b.missing, err)
	}
	for _, target := range targets() {
		if wanted(target) && failed[target.server] == nil {
			b.targets = append(b.targets, target)
		}
	}
	return b
}

// printMissing names the servers that a benchmark leaves out. Without -v, go test would drop
// the log of a benchmark that has sub-benchmarks.
func (b *bench) printMissing() {
	for _, err := range b.missing {
		fmt.Println("NOT TESTED:", err)
	}
}

// TestEndToEnd runs every measurement with a few messages.
func TestEndToEnd(t *testing.T) {
	servers.Long(t)
	b := newBench(t, func(target) bool { return true })
	if rate, err := b.database.pgbench(t.Context(), time.Second); err != nil || rate <= 0 {
		t.Errorf("pgbench has the rate %v and error %v, want a positive rate and none", rate, err)
	}
	for _, target := range b.targets {
		t.Run(target.name, func(t *testing.T) {
			for _, w := range ways {
				if rate, err := target.measure(t.Context(), b.database, b.urls[target.server], w, 50, anyRow); err != nil || rate <= 0 {
					t.Errorf("%s has the rate %v and error %v, want a positive rate and none", w.name, rate, err)
				}
			}
		})
	}
	for _, err := range b.missing {
		t.Run("missing", func(t *testing.T) { t.Skip("NOT TESTED: " + err.Error()) })
	}
}

// BenchmarkEndToEnd runs the measurements in turns, so that a slow minute of the
// machine affects all of them. It reports the medians of the rounds: messages a
// second, and their ratios to pgbench and to the bare loop of the same round.
//
// Messages have 256 bytes, and a batch has up to 100 messages. The bare loop only receives
// and acknowledges. pgbench has 32 clients, and runs before each broker. SQS gives at most
// ten messages in a request.
func BenchmarkEndToEnd(b *testing.B) {
	of := newBench(b, func(t target) bool { return chosen(t.name) })
	of.printMissing()
	var all results
	for round := range *rounds {
		if err := of.round(b.Context(), round, &all); err != nil {
			b.Fatal(err)
		}
	}
	all.report(b, of.targets)
}

// round runs each measurement once. Each round begins with another broker. pgbench
// runs just before each broker, because the load on the machine may change within a
// round.
func (b *bench) round(ctx context.Context, number int, all *results) error {
	for i := range b.targets {
		t := b.targets[(i+number)%len(b.targets)]
		if err := b.database.reset(ctx); err != nil {
			return err
		}
		reference, err := b.database.pgbench(ctx, pgbenchTime)
		if err != nil {
			return err
		}
		progress(number, t.name, pgbenchName, reference)
		all.add(t.name, pgbenchName, reference)
		for _, w := range ways {
			rate, err := t.measure(ctx, b.database, b.urls[t.server], w, max(1, int(float64(t.messages)**scale)), anyRow)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", t.name, w.name, err)
			}
			progress(number, t.name, w.name, rate)
			all.add(t.name, w.name, rate)
		}
	}
	return nil
}

// progress prints what is being measured, because a round takes minutes.
func progress(round int, broker, way string, rate float64) {
	fmt.Fprintf(os.Stderr, "round %d: %s %s %.0f/s\n", round+1, broker, way, rate)
}
