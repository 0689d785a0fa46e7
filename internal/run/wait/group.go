package wait

import "sync"

// A Group waits for goroutines. Go may be called at any time, also while Wait returns. That
// can make a sync.WaitGroup panic.
type Group struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // nil unless somebody waits
}

// Go calls f in a new goroutine.
func (g *Group) Go(f func()) {
	g.add(1)
	go func() {
		defer g.add(-1)
		f()
	}()
}

func (g *Group) add(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running += n
	if g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Wait returns after the first moment at which no goroutine runs.
func (g *Group) Wait() {
	g.mu.Lock()
	if g.running > 0 && g.idle == nil {
		g.idle = make(chan struct{})
	}
	idle := g.idle
	g.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
