package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// A series is phases that follow each other on one site.
type series struct {
	name      string
	processes int
	release   release
	alone     bool // the next series waits for it, because it measures fractions of a second
	phases    []phase
}

// A phase is one fault, and the recovery from it.
type phase struct {
	name  string
	kind  kind
	fault func(*site) // returns when the fault's cause is gone
	about string
}

// A kind says how a phase is measured.
type kind int

const (
	noFault kind = iota // the phase places its own orders, and its remark is its result
	partial             // a part of the shop still works: the longest time of an order
	outage              // nothing works: the time from its end to that of the last late order
)

// choose returns the series with only the named phases. Without names it returns all.
func choose(names []string) (chosen []series, err error) {
	var known []string
	for _, one := range allSeries {
		whole := len(names) == 0 || slices.Contains(names, one.name)
		var phases []phase
		for _, p := range one.phases {
			known = append(known, one.name, p.name)
			if whole || slices.Contains(names, p.name) {
				phases = append(phases, p)
			}
		}
		if phases != nil {
			one.phases = phases
			chosen = append(chosen, one)
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("there is no phase or series %q", name)
		}
	}
	return chosen, nil
}

func (one series) run(ctx context.Context, o options, progress *log.Logger) (out outcome) {
	s := &site{script: &script{ctx: ctx, progress: progress, name: one.name}, files: filepath.Join(o.logs, one.name), release: one.release}
	out.name = one.name
	out.err = s.run(func() {
		s.Logf("starting the servers and the shop")
		s.open()
		for range one.processes {
			s.start(s.release)
		}
		s.until("the relays to share the outbox", s.atRest)
		for _, p := range one.phases {
			r := s.runPhase(p, o.rate)
			out.results = append(out.results, r)
			s.Logf("%s", r.summary())
			if r.unfinished > 0 || !s.poll(s.atRest) {
				s.Error("the shop has not finished its work, so the series ends here")
				break
			}
		}
		for _, p := range s.balancer.all() {
			s.stop(p)
		}
		s.orders()
		out.audit = s.ledger.audit()
	})
	return out
}

// calmFor is how long no order may be overdue before the shop counts as recovered.
const calmFor = 8 * time.Second

func (s *site) runPhase(p phase, rate int) result {
	s.name, s.earlier, s.remark = p.name, len(s.ledger.after(0)), ""
	s.Logf("%s", p.about)
	if p.kind == noFault {
		rate = 0
	}
	stop := s.startCustomers(rate)
	began := time.Now()
	p.fault(s)
	ended := time.Now()
	if p.kind != noFault {
		s.awaitCalm()
	}
	stop()
	r := measure(p, s.finishOrders(), began, ended)
	r.remark, r.memory = s.remark, s.largestMemory()
	s.check(os.WriteFile(s.files+".csv", timesCSV(s.ledger.after(0)), 0o666))
	return r
}

// awaitCalm waits until the shop has recovered, or patience has run out.
func (s *site) awaitCalm() {
	since := time.Now()
	s.poll(func() bool {
		s.checkProcesses()
		if slices.ContainsFunc(s.orders(), func(e entry) bool { return e.open() && e.took() > lateAfter }) {
			since = time.Now()
		}
		return time.Since(since) > calmFor
	})
}

// finishOrders waits for the orders that the phase has placed so far, and returns them.
func (s *site) finishOrders() []entry {
	orders := s.orders()
	s.poll(func() bool {
		s.checkProcesses()
		orders = s.orders()[:len(orders)]
		return !slices.ContainsFunc(orders, entry.open)
	})
	return orders
}
