package endtoend

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/webhook"
	"github.com/yekbar-go/yekbar/worker"
)

const (
	podMiB       = 256 // the limit in examples/consumer/deployment.yaml
	idleRelayMiB = 16  // the limit of a relay's live heap once the outbox is empty
	slowHandler  = time.Second
)

var fixedPrefetch = flag.Int("prefetch", 0, "worker.Config.Prefetch in BenchmarkMemory; on a busy machine the default hardly grows")

// A mix is a number of small messages, followed by large ones.
type mix struct{ small, large, largeSize int }

var (
	workerMix    = mix{400, 300, 1_000_000}
	membrokerMix = mix{400, 64, 8 << 20} // membroker keeps two copies of each
	relayMix     = mix{3000, 200, 1 << 20}
)

// BenchmarkMemory measures the memory of workers and of a relay with default settings, each
// in a process of its own. Quick, small messages let a worker's prefetch grow. Then come
// large ones, with a slow handler. It fails if a process needs more than the example pod has,
// except with MQTT.
func BenchmarkMemory(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("NOT TESTED: the peak memory of a process is read from Linux's /proc")
	}
	of := newBench(b, func(t target) bool { return chosen(t.name) })
	of.printMissing()
	for _, t := range memoryTargets(of.targets) {
		b.Run(t.name, func(b *testing.B) { of.workerMemory(b, t) })
	}
	if chosen("membroker") {
		b.Run("membroker", func(b *testing.B) {
			reportMemory(b, subprocess.Start(b, "membroker", memoryWorker{Database: of.database.url, Prefetch: *fixedPrefetch}), "live-MiB", podMiB)
		})
	}
	if chosen("relay") {
		b.Run("relay", of.relayMemory)
	}
}

// memoryTargets takes back the options that are chosen for speed.
func memoryTargets(all []target) (ts []target) {
	for _, t := range all {
		if t.name == "mqtt" {
			t.open = openMQTT(128)
		}
		ts = append(ts, t)
	}
	return ts
}

// A memoryWorker is the configuration of the roles "worker" and "membroker".
type memoryWorker struct {
	Target, Server, Subscription, Database string
	Prefetch                               int
}

func (b *bench) workerMemory(t *testing.B, of target) {
	ctx := t.Context()
	c := memoryWorker{of.name, b.urls[of.server], servers.UniqueName("memory"), b.database.url, *fixedPrefetch}
	limit := podMiB
	if of.server == servers.KindMosquitto {
		limit = math.MaxInt
		t.Log("NOT LIMITED: with MQTT the worker also parks the backlog, which needs copies")
	}
	if !of.live {
		s, err := of.open(ctx, c.Server, c.Subscription)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.source.Close(ctx), workerMix.fitting(s.publisher).send(ctx, s.topic, 10, s.publisher.Publish), s.publisher.Close(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	p := subprocess.Start(t, "worker", c)
	if of.live {
		url, err := p.WaitPrefix(bound, "http://")
		if err != nil {
			t.Fatal(err)
		}
		sender, err := webhook.OpenPublisher(ctx, url+"?format=cloudevents&concurrency=32&timeout=60s")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(workerMix.fitting(sender).send(ctx, c.Subscription, 400, sender.Publish), sender.Close(ctx)); err != nil {
			t.Fatal(err)
		}
	}
	reportMemory(t, p, "peak-MiB", limit)
}

func (b *bench) relayMemory(t *testing.B) {
	box, err := outbox.New(pgxstore.New(b.database.pool, pgxstore.Config{}), outbox.Config{Source: "bench"})
	if err != nil {
		t.Fatal(err)
	}
	err = relayMix.send(t.Context(), "orders", 50, func(ctx context.Context, ms []*yekbar.Message) error {
		return pgx.BeginFunc(ctx, b.database.pool, func(tx pgx.Tx) error { return box.Add(ctx, tx, ms...) })
	})
	if err != nil {
		t.Fatal(err)
	}
	p := subprocess.Start(t, "relay", b.database.url)
	reportMemory(t, p, "idle-live-MiB", idleRelayMiB)
	reportMemory(t, p, "peak-MiB", podMiB)
}

// reportMemory waits until the process prints a figure with this unit.
func reportMemory(b *testing.B, p *subprocess.Process, unit string, limit int) {
	b.Helper()
	line, err := p.WaitPrefix(bound, unit)
	if err != nil {
		b.Fatal(err)
	}
	n, err := strconv.Atoi(strings.TrimPrefix(line, unit+" "))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(n), unit)
	if n > limit {
		b.Errorf("%d %s, want at most %d", n, unit, limit)
	}
}

// fitting makes the large messages no larger than the publisher accepts, with their headers.
func (m mix) fitting(p broker.Publisher) mix {
	if most := p.MaxSize(); most > 0 {
		m.largeSize = min(m.largeSize, most-1000)
	}
	return m
}

// send publishes the messages in batches. Payloads are random text, which every broker
// carries and compression hardly shrinks.
func (m mix) send(ctx context.Context, topic string, batch int, publish func(context.Context, []*yekbar.Message) error) error {
	random := make([]byte, m.largeSize)
	rand.Read(random)
	text := base64.StdEncoding.AppendEncode(nil, random)
	var ms []*yekbar.Message
	for i := 1; i <= m.small+m.large; i++ {
		size := payloadSize
		if i > m.small {
			size = m.largeSize
		}
		id := strconv.Itoa(i)
		ms = append(ms, &yekbar.Message{ID: id, Source: topic, Topic: topic, OrderingKey: id, Payload: text[:size]})
		if len(ms) == batch || i == m.small+m.large {
			if err := publish(ctx, ms); err != nil {
				return err
			}
			ms = nil
		}
	}
	return nil
}

// consume runs a worker until it has applied the messages.
func (m mix) consume(ctx context.Context, c memoryWorker, s broker.Source, sample func()) error {
	pool, err := openPool(ctx, c.Database)
	if err != nil {
		return err
	}
	defer pool.Close()
	handle := func(ctx context.Context, _ pgx.Tx, m *yekbar.Message) error {
		if len(m.Payload) > payloadSize {
			wait.For(ctx, slowHandler)
		}
		return ctx.Err()
	}
	consumer, err := yekbar.NewConsumer(servers.UniqueName("memory"), pgxstore.New(pool, pgxstore.Config{}), handle, yekbar.Config{})
	if err != nil {
		return err
	}
	w, err := worker.New(s, consumer, worker.Config{Prefetch: c.Prefetch})
	if err != nil {
		return err
	}
	return runUntil(ctx, w.Run, func() bool {
		sample()
		return int(w.Stats().Applied) == m.small+m.large
	})
}

// runUntil ends run when done returns true.
func runUntil(ctx context.Context, run func(context.Context) error, done func() bool) error {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watching.Go(func() {
		for wait.For(ctx, 200*time.Millisecond) {
			if done() {
				stop()
			}
		}
	})
	return run(ctx)
}

func runMemoryWorker(ctx context.Context, c memoryWorker, _ <-chan string) error {
	for _, t := range memoryTargets(targets()) {
		if t.name != c.Target {
			continue
		}
		s, err := t.open(ctx, c.Server, c.Subscription)
		if err != nil {
			return err
		}
		if hook, ok := s.source.(*webhook.Source); ok {
			subprocess.Say("http://%s/%s", hook.Address(), s.topic)
		}
		if err := workerMix.consume(ctx, c, s.source, func() {}); err != nil {
			return err
		}
	}
	return sayPeak()
}

// runMembroker prints by how much the live heap grows, because the process also has the
// broker's messages.
func runMembroker(ctx context.Context, c memoryWorker, _ <-chan string) error {
	b := membroker.New(membroker.Config{Capabilities: membroker.Typical(), MaxSize: membrokerMix.largeSize})
	if err := membrokerMix.send(ctx, "orders", 10, b.Publisher().Publish); err != nil {
		return err
	}
	before := liveMiB()
	most := before
	if err := membrokerMix.consume(ctx, c, b.Source("orders"), func() { most = max(most, liveMiB()) }); err != nil {
		return err
	}
	subprocess.Say("live-MiB %d", most-before)
	return nil
}

func runMemoryRelay(ctx context.Context, database string, _ <-chan string) error {
	pool, err := openPool(ctx, database)
	if err != nil {
		return err
	}
	defer pool.Close()
	var publisher discard
	relay, err := outbox.NewRelay(pgxstore.New(pool, pgxstore.Config{}), &publisher, outbox.RelayConfig{})
	if err != nil {
		return err
	}
	err = runUntil(ctx, relay.Run, func() bool {
		if int(publisher.sent.Load()) < relayMix.small+relayMix.large {
			return false
		}
		wait.For(ctx, time.Second) // the figure is that of a relay that has been idle for so long
		subprocess.Say("idle-live-MiB %d", liveMiB())
		return true
	})
	if err != nil {
		return err
	}
	return sayPeak()
}

// discard is a publisher that takes a moment, and keeps nothing.
type discard struct{ sent atomic.Int64 }

func (*discard) MaxSize() int                { return 0 }
func (*discard) Close(context.Context) error { return nil }

func (d *discard) Publish(ctx context.Context, ms []*yekbar.Message) error {
	wait.For(ctx, 50*time.Millisecond)
	d.sent.Add(int64(len(ms)))
	return ctx.Err()
}

// liveMiB returns the lowest of three readings. Each also counts what was allocated during its
// collection, and a sync.Pool keeps its buffers for one more.
func liveMiB() uint64 {
	var readings [3]uint64
	for i := range readings {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		readings[i] = m.HeapAlloc >> 20
	}
	return slices.Min(readings[:])
}

// sayPeak prints the largest resident size of this process. Getrusage would include that of
// its parent.
func sayPeak() error {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kiB int
	if _, err := fmt.Sscan(rest, &kiB); err != nil {
		return fmt.Errorf("reading VmHWM: %w", err)
	}
	subprocess.Say("peak-MiB %d", kiB>>10)
	return nil
}
