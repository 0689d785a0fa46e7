package advice

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/service"
)

// moment is long enough for a process to start, handle its messages, and store its warnings.
const moment = 20 * time.Second

// A pod is one process of the shop.
type pod struct {
	app     *service.Service[tx]
	charges *effect.Effect[tx]
	api     http.Handler // nil unless the release adds one
	stop    func()
	killed  atomic.Bool

	mu    sync.Mutex
	lines []string // warnings and errors, since the last call of takeLog
	err   error    // of Run
}

// start starts a process beside those that run.
func (s *site) start(r release) *pod {
	p := &pod{}
	s.build(p, r)
	s.pods = append(s.pods, p)

	ctx, cancel := context.WithCancel(s.Context())
	var running sync.WaitGroup
	running.Go(func() {
		err := p.app.Run(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.err = err
	})
	p.stop = func() {
		cancel()
		running.Wait()
	}
	s.Cleanup(p.stop)
	return p
}

// stop ends a process: with a kill, if the site has kills.
func (s *site) stop(p *pod) {
	p.killed.Store(s.kills)
	p.stop()
	s.pods = slices.DeleteFunc(s.pods, func(other *pod) bool { return other == p })
}

func (s *site) stopAll() {
	for len(s.pods) > 0 {
		s.stop(s.pods[0])
	}
}

// deploy replaces all processes with one of this release, and lets it run for a moment.
func (s *site) deploy(r release) {
	s.stopAll()
	s.current = r
	s.start(r)
	s.pass(moment)
}

// deploying returns a cause or a way: three orders come, and the release is deployed.
func deploying(r release) func(*site) {
	return func(s *site) {
		s.order(3)
		s.deploy(r)
	}
}

// changing returns a way that edits the current release, and deploys it.
func changing(edit func(*release)) func(*site) {
	return func(s *site) {
		edit(&s.current)
		s.deploy(s.current)
	}
}

func (p *pod) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// Write takes one line of the log.
func (p *pod) Write(line []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lines = append(p.lines, strings.ReplaceAll(strings.TrimSpace(string(line)), `\"`, `"`))
	return len(line), nil
}

func (p *pod) takeLog() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	lines := p.lines
	p.lines = nil
	return lines
}

func (p *pod) refusal() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// A killableStore makes a stop look like a kill: the process can't note that it has stopped.
type killableStore struct {
	*memtest.Store
	killed *atomic.Bool
}

func (k killableStore) SaveMinutes(ctx context.Context, rows []storage.WorkerMinute) error {
	if k.killed.Load() {
		return nil
	}
	return k.Store.SaveMinutes(ctx, rows)
}
