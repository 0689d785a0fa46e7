package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/parts/late"
	"github.com/yekbar-go/yekbar/internal/parts/timers"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/text/plain"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/worker"
)

// Config has the settings that all parts share. A part whose own configuration has an
// Observer, a Logger or a Release keeps it. The zero value is ready for use.
type Config struct {
	// Observer sees the operations of all parts. If it is a [Telemetry], it also adds
	// traces to messages, and reports gauges. Default: none.
	Observer yekbar.Observer
	// Logger gets the logs of all parts. Default: slog.Default(). The wording of a line can
	// change in any release, so build alerts on metrics.
	Logger *slog.Logger
	// Release names the version of your program: see worker.Config.Release.
	Release string
	// RequestGrace is how long running HTTP requests may continue when their server
	// stops. After that their connections are closed. Default: 20 s.
	RequestGrace time.Duration
	// HasAPI says that the process takes requests without Serve, for example with a gRPC
	// server. It is then ready while its broker is down: see ServeProbes.
	HasAPI bool
	// ScalesToZero sets worker.Config.ScalesToZero for all consumers, effects and timers.
	ScalesToZero bool
}

// A Telemetry is an Observer with traces and gauges, such as that of otelyekbar.
type Telemetry interface {
	yekbar.Observer
	// OnAdd is the default of outbox.Config.OnAdd.
	OnAdd(ctx context.Context, m *yekbar.Message)
	// WatchAll reports the gauges of the workers and of the outbox until stop is called.
	// box is nil if the service has no outbox.
	WatchAll(workers []*worker.Worker, box outbox.Backend) (stop func() error, err error)
}

// A databaseWatcher is a Telemetry that also reports the alarms which are stored in the database.
type databaseWatcher interface {
	WatchDatabase(store any) (stop func() error, err error)
}

// A Service is the parts of one process, over one store. Add the parts from one goroutine,
// and then call Run. Adding a part after that panics, because it would never run.
type Service[Tx any] struct {
	store    yekbar.Store[Tx]
	migrator storage.Migrator // nil for memstore
	config   Config

	parts   [stages][]worker.Runner
	workers []*worker.Worker
	readers []reader
	servers []*server
	box     outbox.Backend    // nil: the service has no outbox
	names   map[string]string // the kind of part that stores its claims under each name

	consumers timers.Consumers // what timers may wait for

	relay          *outbox.Relay // nil: it has none
	lateSources    []*late.Source
	latePublishers []*late.Publisher
	checks         startChecks
	apiReady       atomic.Bool // see workersChecked

	closers []closer // for the end of Run
	unused  []closer // sources and ports, until the parts run: then these close them

	errs       []error
	noBroker   []error // parts without a source or a publisher: a test may use them, Run may not
	openFailed bool    // errs explains why a source or a publisher is nil

	running context.Context       // nil before Run; ends when the shutdown begins
	started atomic.Bool           // the parts run
	result  atomic.Pointer[error] // of Run; nil until it has ended
}

type closer = func(context.Context) error

// New returns a service without parts. It neither migrates nor closes the store. config is
// optional.
func New[Tx any](store yekbar.Store[Tx], config ...Config) *Service[Tx] {
	c, err := oneConfig("the service", config)
	c.RequestGrace = cmp.Or(c.RequestGrace, 20*time.Second)
	s := &Service[Tx]{store: store, config: c, names: map[string]string{}, consumers: timers.Consumers{}}
	s.Check(err)

	s.migrator, _ = yekbar.Find[storage.Migrator](store)
	s.checks.log = s.log()
	s.checks.all = append(s.checks.all, func(ctx context.Context) error { return late.Ping(ctx, s.migrator) })
	s.add(consumers, &s.checks)
	if c.RequestGrace < 0 {
		s.Check(fmt.Errorf("yekbar/service: Config.RequestGrace is %v: use a positive time, or 0 for 20 s", c.RequestGrace))
	}
	return s
}

// Check adds the error of a step of your own, such as a migration, to the errors of the
// set-up. It reports whether err is nil.
func (s *Service[Tx]) Check(err error) bool {
	s.errs = append(s.errs, err)
	return err == nil
}

// Err returns all errors of the set-up so far. It accepts sources and publishers that are
// nil, also in a route, which Run refuses. So a test can make the parts without a broker.
func (s *Service[Tx]) Err() error { return errors.Join(s.errs...) }

// Source takes the results of an adapter's OpenSource or NewSource, and returns the source.
// Run returns the error. The source's worker closes it, or Run does if nothing starts.
// To start while the broker is down, use [OpenSource].
func (s *Service[Tx]) Source(source broker.Source, err error) broker.Source {
	return opened(s, &s.unused, source, err)
}

// Publisher is Source for a publisher. Run closes it after the relay has stopped. Run
// closes no publisher that has not passed through this method.
func (s *Service[Tx]) Publisher(publisher broker.Publisher, err error) broker.Publisher {
	return opened(s, &s.closers, publisher, err)
}

func opened[Tx any, C interface{ Close(context.Context) error }](s *Service[Tx], closers *[]closer, c C, err error) (none C) {
	if !s.Check(err) {
		s.openFailed = true
		return none // c may be a nil pointer in an interface
	}
	if any(c) != nil {
		*closers = append(*closers, c.Close)
	}
	return c
}

// Add has Run also run r, such as a gRPC server or a job of your own. It stops together
// with the servers. If it returns an error, the whole service stops.
func (s *Service[Tx]) Add(r worker.Runner) { s.add(requests, r) }

func (s *Service[Tx]) add(at stage, r worker.Runner) {
	if s.running != nil {
		panic("yekbar/service: a part was added after Run; add all parts first")
	}
	s.parts[at] = append(s.parts[at], r)
}

func (s *Service[Tx]) log() *slog.Logger {
	return plain.Logger(cmp.Or(s.config.Logger, slog.Default()))
}
