package brokersuite

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/test/harness/subprocess"
	"github.com/yekbar-go/yekbar/worker"
)

// A workerConfig is the configuration of a worker process.
//
// The process prints a line for each step, such as "received m-1 attempt 1",
// "handling m-1", "applied m-1", "duplicate m-1" and "acknowledged m-1". It reads
// the lines "go on", which lets one waiting step continue, and "measure", which
// prints the open resources.
type workerConfig struct {
	Store, Database, Source string

	Mode                               mode
	Gate                               bool          // the handler waits for a line "go on"
	Slow                               time.Duration // how long the handler takes
	Measure                            bool          // fail if the worker leaves goroutines or sockets open
	Concurrency, Prefetch, MaxAttempts int
	Grace                              time.Duration
	// Crash is a regular expression. The handler kills the process at a message whose ID
	// matches it. With it, a killed process's messages wait for crashTimeout only.
	Crash string
}

// A mode says where a worker process waits for ever, so that it can be killed
// there, or which mistake it makes.
type mode string

const (
	normal           mode = ""
	stopBeforeCommit mode = "before COMMIT"
	stopBeforeAck    mode = "before the acknowledgement"
	askBeforeAck     mode = "about to acknowledge" // waits for a line "go on" before its first Ack
	// Twins: workers with a mistake. The text completes "a worker that …".
	ackFirst        mode = "acknowledges before COMMIT"
	twoTransactions mode = "claims in another transaction"
	between         mode = "between the two transactions" // where twoTransactions waits to be killed
)

// A workerProcess is the worker in its own process.
type workerProcess struct {
	workerConfig
	goOn  chan struct{} // gets a value for each line "go on" from the test
	asked atomic.Bool   // askBeforeAck has waited
}

// stop prints where the process is and waits for ever.
func (c *workerProcess) stop(at mode) {
	subprocess.Say("%s", at)
	select {}
}

// runWorker runs a worker until ctx ends. It is the role that scenarios start.
func runWorker(ctx context.Context, config workerConfig, lines <-chan string) error {
	c := &workerProcess{workerConfig: config, goOn: make(chan struct{}, 100)}
	go c.obey(lines)
	if !c.Measure {
		return c.run(ctx)
	}
	// A library may start something once and keep it. That is no leak.
	source, err := openSource(ctx, c.Source)
	if err != nil {
		return err
	}
	if err := source.Close(ctx); err != nil {
		return err
	}
	before := measureResources(nil)
	if err := c.run(ctx); err != nil {
		return err
	}
	after := measureResources(&before)
	subprocess.Say("before: %v, after: %v", before, after)
	if after.goroutines > before.goroutines || after.sockets > before.sockets {
		stacks := make([]byte, 1<<20)
		return fmt.Errorf("the worker has left %v open, and there were %v before it ran; want no more. All goroutines:\n%s", after, before, stacks[:runtime.Stack(stacks, true)])
	}
	return nil
}

// obey follows the lines that the test sends.
func (c *workerProcess) obey(lines <-chan string) {
	for line := range lines {
		switch line {
		case "go on":
			c.goOn <- struct{}{}
		case "measure":
			subprocess.Say("measured %v", measureResources(nil))
		}
	}
}

func (c *workerProcess) run(ctx context.Context) (err error) {
	store, err := storeNamed(c.Store)
	if err != nil {
		return err
	}
	var handled atomic.Bool
	db, err := store.Open(ctx, c.Database, func() {
		if handled.Load() && c.Mode == stopBeforeCommit {
			c.stop(stopBeforeCommit)
		}
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	source, err := openSource(ctx, c.Source)
	if err != nil {
		return err
	}
	timeout, startTimeout, caps := time.Minute, time.Duration(0), source.Capabilities()
	if caps.Lease > 0 && !caps.Extendable {
		timeout = caps.Lease * 3 / 4
	}
	if c.Crash != "" {
		timeout, startTimeout = min(timeout, crashTimeout), crashTimeout
	}
	p, err := db.Consumer(func(ctx context.Context, m *yekbar.Message, exec func(string) error) error {
		if err := exec(insertEffect(m.ID)); err != nil {
			return err
		}
		subprocess.Say("handling %s", m.ID)
		if c.Crash != "" && regexp.MustCompile(c.Crash).MatchString(m.ID) {
			subprocess.Say("%s", crashing)
			_ = syscall.Kill(syscall.Getpid(), syscall.SIGKILL) // a process may always kill itself
			select {}
		}
		if c.Gate {
			select {
			case <-c.goOn:
			case <-ctx.Done():
			}
		}
		if c.Slow > 0 {
			wait.For(ctx, c.Slow)
		}
		handled.Store(true)
		return ctx.Err()
	}, yekbar.Config{Timeout: timeout, Scope: yekbar.ScopeGlobal, Retention: yekbar.KeepForever})
	if err != nil {
		return errors.Join(err, source.Close(ctx))
	}
	if c.Mode == twoTransactions {
		p = &separateClaims{Processor: p, c: c, db: db, claims: store.Claims}
	}
	w, err := worker.New(&reportingSource{source, c}, &reportingProcessor{p, c}, worker.Config{
		Concurrency: c.Concurrency, Prefetch: c.Prefetch, MaxAttempts: c.MaxAttempts, Grace: c.Grace, StartTimeout: startTimeout,
		Backoff: yekbar.Backoff{Min: 100 * time.Millisecond, Max: 500 * time.Millisecond},
	})
	if err != nil {
		return errors.Join(err, source.Close(ctx))
	}
	return w.Run(ctx)
}

// A reportingProcessor prints the result of each message.
type reportingProcessor struct {
	worker.Processor
	c *workerProcess
}

func (p *reportingProcessor) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	result, err := p.Processor.Process(ctx, m)
	return report(m, result, err)
}

func (p *reportingProcessor) ProcessHeld(ctx context.Context, h *yekbar.HeldMessage) (yekbar.Result, error) {
	result, err := p.Processor.ProcessHeld(ctx, h)
	return report(&h.Message, result, err)
}

func report(m *yekbar.Message, result yekbar.Result, err error) (yekbar.Result, error) {
	if err != nil {
		subprocess.Say("error %s: %v", m.ID, err)
	} else {
		subprocess.Say("%s %s", result.Outcome, m.ID)
	}
	return result, err
}

// A reportingSource prints each delivery.
type reportingSource struct {
	broker.Source
	c *workerProcess
}

func (*reportingSource) Unwrap() any { return nil }

func (s *reportingSource) Receive(ctx context.Context, limit int) ([]broker.Delivery, error) {
	subprocess.Say("receiving")
	ds, err := s.Source.Receive(ctx, limit)
	for i, d := range ds {
		r := &reportingDelivery{Delivery: d, c: s.c}
		if m, err := d.Message(); err == nil {
			r.id = m.ID
		}
		n, _ := d.Attempt()
		subprocess.Say("received %s attempt %d", r.id, n)
		if s.c.Mode == ackFirst {
			if err := d.Ack(ctx); err != nil {
				return nil, err
			}
		}
		ds[i] = r
	}
	return ds, err
}

// A reportingDelivery prints its acknowledgement, and waits before it if the mode says so.
type reportingDelivery struct {
	broker.Delivery
	c  *workerProcess
	id string
}

func (d *reportingDelivery) Ack(ctx context.Context) error {
	switch d.c.Mode {
	case ackFirst:
		return nil // Receive has acknowledged it
	case stopBeforeAck:
		d.c.stop(stopBeforeAck)
	case askBeforeAck:
		if !d.c.asked.Swap(true) {
			subprocess.Say("%s", askBeforeAck)
			<-d.c.goOn
		}
	}
	err := d.Delivery.Ack(ctx)
	if err == nil {
		subprocess.Say("acknowledged %s", d.id)
	}
	return err
}

func insertEffect(id string) string { return "INSERT INTO effects (id) VALUES ('" + id + "')" }

// separateClaims makes the change in one transaction and the claim in another. With
// workerConfig.Gate it stops between them.
type separateClaims struct {
	worker.Processor
	c      *workerProcess
	db     *Database
	claims string
}

func (p *separateClaims) Process(ctx context.Context, m *yekbar.Message) (yekbar.Result, error) {
	subprocess.Say("handling %s", m.ID)
	if _, err := p.db.DB.ExecContext(ctx, insertEffect(m.ID)); err != nil {
		return yekbar.Result{}, err
	}
	if p.c.Gate {
		<-p.c.goOn
		p.c.stop(between)
	}
	_, err := p.db.DB.ExecContext(ctx, "INSERT INTO "+p.claims+" (consumer_name, message_id, state) VALUES ('twin', '"+m.ID+"', 'applied')")
	return yekbar.Result{Outcome: yekbar.Applied}, err
}
