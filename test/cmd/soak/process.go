package main

import (
	"fmt"
	"slices"
	"sync"
	"syscall"

	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
)

// A process is a running copy of the shop.
type process struct {
	*subprocess.Process
	shopConfig
	network *proxy.Proxy // between it and the database
}

func (p *process) ended() bool {
	select {
	case <-p.Ended():
		return true
	default:
		return false
	}
}

// A balancer knows the processes that get requests. It is safe for concurrent use.
type balancer struct {
	mu        sync.Mutex
	processes []*process
}

func (b *balancer) add(p *process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.processes = append(b.processes, p)
}

func (b *balancer) remove(p *process) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.processes = slices.DeleteFunc(b.processes, func(other *process) bool { return other == p })
}

func (b *balancer) all() []*process {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.processes)
}

// youngest is the usual victim, so that the oldest process lives long enough to show a leak.
func (b *balancer) youngest() *process {
	all := b.all()
	return all[len(all)-1]
}

// start starts a process, and waits until it is ready or has ended.
func (s *site) start(r release) *process {
	s.started++
	p := &process{network: proxy.Start(s, s.postgres.URL())}
	p.shopConfig = shopConfig{
		release: r, Name: fmt.Sprint("shop-", s.started), Log: s.files + ".log",
		Database: p.network.URL(), Pool: 40, Broker: s.nats.URL(), Provider: "http://" + s.providerAddress,
		API: s.freeAddress(), Admin: s.freeAddress(),
	}
	p.Process = subprocess.Start(s, shopRole, p.shopConfig)
	s.until(p.Name+" to be ready", func() bool { return p.ended() || get(s.ctx, "http://"+p.Admin+"/readyz", nil) == nil })
	s.balancer.add(p)
	return p
}

func (s *site) freeAddress() string {
	port, err := servers.FreePort()
	s.check(err)
	return fmt.Sprint("127.0.0.1:", port)
}

// stop shuts a process down, which must succeed.
func (s *site) stop(p *process) {
	s.balancer.remove(p)
	p.Signal(syscall.SIGTERM)
	receive(s.script, p.Name+" to shut down", p.Ended())
	if err := p.Err(); err != nil {
		s.Fatal(fmt.Errorf("shut %s down: %w", p.Name, err))
	}
}

// replace is one step of a rolling deploy: the new process is ready before the old one stops.
func (s *site) replace(old *process, r release) *process {
	p := s.start(r)
	s.stop(old)
	return p
}

// checkProcesses ends the series if a process has ended by itself.
func (s *site) checkProcesses() {
	for _, p := range s.balancer.all() {
		if p.ended() {
			s.Fatal(p.Name, " has ended by itself: ", p.Err())
		}
	}
}

// largestMemory returns the largest value of each figure among the processes.
func (s *site) largestMemory() (most memory) {
	for _, p := range s.balancer.all() {
		var m memory
		s.check(get(s.ctx, "http://"+p.Admin+"/memory", &m))
		most = memory{max(most.Live, m.Live), max(most.Peak, m.Peak), max(most.Goroutines, m.Goroutines)}
	}
	return most
}
