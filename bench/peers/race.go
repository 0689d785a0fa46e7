package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	// turnBound is how long one turn may take.
	turnBound = 3 * time.Minute
	// ackWait is the lease of a message if nothing is killed. Most contestants have
	// this default.
	ackWait = 30 * time.Second
)

// A turn is the measurement of one contestant in one round.
type turn struct {
	rate  float64 // orders a second, from a backlog
	load  float64 // orders a second of the steady part
	cost  float64 // microseconds of the worker's processor time an order, from a backlog; 0: not known
	trips float64 // round trips to PostgreSQL an order, from a backlog
	result
}

// A heat is the conditions under which contestants are compared.
type heat struct {
	workload workload
	latency  time.Duration // added to each round trip to PostgreSQL
	clients  int
}

func (h heat) String() string {
	return fmt.Sprintf("%s, latency %v, %d at once", h.workload.name, h.latency, h.clients)
}

// race measures all contestants under all conditions.
func race(ctx context.Context, s servers, o options, log io.Writer) (*raceReport, error) {
	report := &raceReport{Versions: versions(), Rounds: o.rounds}
	var err error
	if report.Server, report.Durable, err = about(ctx, s); err != nil {
		return nil, err
	}
	for _, workload := range o.workloads {
		for _, latency := range o.latencies {
			for _, clients := range o.clients {
				lines, err := s.rounds(ctx, heat{workload, latency, clients}, o, log)
				if err != nil {
					return nil, err
				}
				report.Lines = append(report.Lines, lines...)
			}
		}
	}
	return report, nil
}

// rounds measures the contestants of one heat in turns.
func (s servers) rounds(ctx context.Context, h heat, o options, log io.Writer) ([]line, error) {
	var known turn // half load is half of the reference's rate
	if o.steady > 0 && o.rate == 0 {
		short := o
		short.steady, short.profile = 0, ""
		first, err := find(reference)
		if err != nil {
			return nil, err
		}
		if known, err = s.turn(ctx, first, short, h, 0); err != nil {
			return nil, err
		}
	}
	able := slices.DeleteFunc(slices.Clone(o.contestants), func(c contestant) bool { return c.skips(h.workload) })
	turns := map[string][]turn{}
	for round := range o.rounds {
		for i := range able {
			c := able[(i+round)%len(able)] // each round begins with the next contestant
			t, err := s.turn(ctx, c, o, h, known.rate)
			if err != nil {
				return nil, err
			}
			turns[c.name] = append(turns[c.name], t)
			progress := fmt.Sprintf("round %d of %d, %v: %s %.0f/s, %.2f round trips and %.0f µs of processor time a message",
				round+1, o.rounds, h, c.name, t.rate, t.trips, t.cost)
			if t.load > 0 {
				progress += fmt.Sprintf("; at %.0f/s p50 %v, p99 %v", t.load, t.P50, t.P99)
			}
			if _, err := fmt.Fprintln(log, progress); err != nil {
				return nil, err
			}
		}
	}
	lines := make([]line, len(able))
	for i, c := range able {
		lines[i] = summarise(c.name, h, turns)
	}
	return lines, nil
}

// turn measures one contestant once.
func (s servers) turn(ctx context.Context, c contestant, o options, h heat, known float64) (t turn, err error) {
	ctx, cancel := context.WithTimeout(ctx, turnBound)
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s, %v: %w", c.name, h, err)
		}
	}()
	site, err := openSite(ctx, s, c, ackWait)
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, site.close(context.WithoutCancel(ctx))) }()
	if h.latency > 0 {
		if err := site.moveAway(h.latency); err != nil {
			return t, err
		}
	}
	// The first tenth is not measured: it opens connections and prepares statements.
	n := o.messages * min(c.share, h.workload.share) / 100
	warm, all := int64(n/10), int64(n)
	orders := append(h.workload.warmUp(n/10), h.workload.orders("order", n-n/10)...)
	if err := site.queue.publish(ctx, orders); err != nil {
		return t, err
	}
	if _, err := site.pool.Exec(ctx, "CHECKPOINT"); err != nil {
		return t, err
	}
	p, err := site.start(c, job{Clients: h.clients, Marks: []int64{warm, all}, Profile: o.profile})
	if err != nil {
		return t, err
	}
	if err := p.reached(ctx, warm); err != nil {
		return t, err
	}
	begin := time.Now()
	if err := p.reached(ctx, all); err != nil {
		return t, err
	}
	if left, err := site.drained(ctx, time.Millisecond); err != nil || left > 0 {
		return t, errors.Join(fmt.Errorf("%d orders are not acknowledged", left), err, p.kill())
	}
	t.rate = float64(all-warm) / time.Since(begin).Seconds()
	if o.steady > 0 {
		if t.load = o.rate; t.load == 0 {
			t.load = min(t.rate, known) / 2
		}
		more, err := steady(ctx, site, h.workload, t.load, o.steady)
		if err != nil {
			return t, errors.Join(err, p.kill())
		}
		orders = append(orders, more...)
	}
	if t.result, err = p.stop(); err != nil {
		return t, err
	}
	t.cost = float64(t.Processor) / float64(time.Microsecond) / float64(all-warm)
	t.trips = float64(t.RoundTrips) / float64(all-warm)
	return t, site.check(ctx, orders)
}

// steady publishes orders one by one, rate a second, for d. It waits until all are
// acknowledged.
func steady(ctx context.Context, s *site, w workload, rate float64, d time.Duration) ([]order, error) {
	orders := w.orders("steady", max(1, int(rate*d.Seconds())))
	var (
		sending sync.WaitGroup
		mu      sync.Mutex
		errs    []error
	)
	begin := time.Now()
	due := time.NewTimer(0)
	defer due.Stop()
	for i := range orders {
		due.Reset(time.Until(begin.Add(time.Duration(float64(i) / rate * float64(time.Second)))))
		select {
		case <-due.C:
		case <-ctx.Done():
			sending.Wait()
			return nil, context.Cause(ctx)
		}
		sending.Go(func() {
			orders[i].Sent = time.Now().UnixNano()
			if err := s.queue.publish(ctx, orders[i:i+1]); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	sending.Wait()
	left, err := s.drained(ctx, 20*time.Millisecond)
	if left > 0 {
		errs = append(errs, fmt.Errorf("%d orders are not acknowledged", left))
	}
	return orders, errors.Join(append(errs, err)...)
}
