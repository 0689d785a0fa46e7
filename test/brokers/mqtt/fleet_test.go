package mqtt_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/losses"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// A fleet runs the replicas of a consumer over one server and one database. A test changes its
// fields between starts, as a deploy would.
type fleet struct {
	*testing.T
	store  *memtest.Store
	server string
	topic  string // also the start of each client ID

	consumer string
	filter   string // as in a URL
	options  string // of the URL, each after &
	config   yekbar.Config
	former   []string              // worker.Config.FormerNames
	before   func(*yekbar.Message) // called by the handler

	mu      sync.Mutex
	handled []string // the IDs of all calls of the handler
	sent    int
}

func newFleet(t *testing.T, server string) *fleet {
	topic := servers.UniqueName("orders")
	return &fleet{
		T: t, store: memtest.New(), server: server, topic: topic,
		consumer: "inventory", filter: topic, config: yekbar.Config{Scope: yekbar.ScopeGlobal}, before: func(*yekbar.Message) {},
	}
}

func (f *fleet) clientID(number int) string { return fmt.Sprintf("%s-%d", f.topic, number) }

func (f *fleet) url(number int) string {
	return fmt.Sprintf("%s/%s?reconnect=50ms&client_id=%s%s", f.server, f.filter, f.clientID(number), f.options)
}

// A replica is a running worker.
type replica struct {
	*worker.Worker
	askToStop func()
	stop      func() // also waits
}

func (f *fleet) start(number int) *replica {
	f.Helper()
	r, err := f.tryToStart(number)
	if err != nil {
		f.Fatalf("replica %d doesn't start: %v", number, err)
	}
	return r
}

// tryToStart returns when the replica consumes, or was refused.
func (f *fleet) tryToStart(number int) (*replica, error) {
	before := f.before
	handle := func(_ context.Context, _ *memstore.Tx, m *yekbar.Message) error {
		before(m)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.handled = append(f.handled, m.ID)
		return nil
	}
	consumer := must.Get(yekbar.NewConsumer(f.consumer, f.store, handle, f.config))
	source := must.Get(mqttbroker.OpenSource(withTimeout(f), f.url(number)))
	f.Cleanup(func() { closeInTime(f, source) })

	log := consumingLog{Handler: slog.DiscardHandler, consuming: make(chan struct{})}
	w, err := worker.New(source, consumer, worker.Config{FormerNames: f.former, Logger: slog.New(log)})
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	select {
	case err := <-ended:
		cancel()
		return nil, err
	case <-log.consuming:
	}

	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			f.Errorf("replica %d has ended with an error: %v", number, err)
		}
	})
	f.Cleanup(stop)
	return &replica{Worker: w, askToStop: cancel, stop: stop}, nil
}

// A consumingLog tells when a worker has finished its start.
type consumingLog struct {
	slog.Handler
	consuming chan struct{}
}

func (consumingLog) Enabled(context.Context, slog.Level) bool { return true }
func (l consumingLog) WithAttrs([]slog.Attr) slog.Handler     { return l }

func (l consumingLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "consuming" {
		close(l.consuming)
	}
	return nil
}

// send publishes n further messages.
func (f *fleet) send(n int) {
	f.Helper()
	p := publisher(f, f.server)
	publish(f, p, f.topic, f.sent+1, f.sent+n)
	closeInTime(f, p)
	f.sent += n
}

func (f *fleet) calls() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.handled)
}

// wantEachOnce waits until the handler has had each sent message, and wants no other call.
func (f *fleet) wantEachOnce() {
	f.Helper()
	await.Within(waitLimit, func() bool { return len(f.calls()) >= f.sent })
	calls := f.calls()
	different := slices.Compact(slices.Sorted(slices.Values(calls)))
	if len(calls) != f.sent || len(different) != f.sent {
		f.Fatalf("the handler was called %d times, for %d of %d messages", len(calls), len(different), f.sent)
	}
}

// wantLosses waits for one open loss for each text, and wants no other.
func (f *fleet) wantLosses(texts ...string) {
	f.Helper()
	var open losses.Records
	await.Within(waitLimit, func() bool {
		open = must.Get(losses.Read(f.Context(), f.store)).Open()
		return len(open) >= len(texts)
	})
	if !slices.EqualFunc(open, texts, func(r losses.Record, text string) bool { return strings.Contains(r.String(), text) }) {
		f.Fatalf("the losses are %v, want %q", open, texts)
	}
}

// wantHealthy wants no loss, and no problem in the report of doctor with a replica's URL.
func (f *fleet) wantHealthy(number int) {
	f.Helper()
	f.wantLosses()

	b := doctor.AskBroker(f.Context(), inspected(f.url(number)), f.store, "", 30*24*time.Hour)
	b.AssumeRetention(f.Context(), f.store)
	if b.Consumer != f.consumer {
		f.Errorf("doctor takes the URL for that of the consumer %q, want %q", b.Consumer, f.consumer)
	}
	for _, finding := range doctor.Examine(f.Context(), doctor.Patient{Store: f.store, Broker: b}) {
		if finding.Level == doctor.Problem || finding.Check == "retention" && finding.Level == doctor.Warning {
			f.Errorf("doctor reports: %s", finding.Text)
		}
	}
}

func (f *fleet) removeSession(number int) {
	f.Helper()
	must.Succeed(f, mqttbroker.RemoveSession(f.Context(), connection(f.server), f.clientID(number)))
}
