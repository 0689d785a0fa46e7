package main

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A step is something that happens to an order.
type step int

const (
	sent      step = iota // by the customer, for the first time
	accepted              // in the request's transaction
	published             // to the stream; this may happen twice
	reserved              // in the consumer's transaction
	charged               // by the provider
	paid                  // in the effect's transaction
	dead                  // it was seen among the dead letters
	stepCount
)

// lateAfter is the longest time that an order may take without being late.
const lateAfter = 3 * time.Second

// An entry has all that happened to one order.
type entry struct {
	order
	count   [stepCount]int
	first   [stepCount]time.Time
	handler string // the process that reserved it
}

// due returns the steps that must happen to the order, in their order.
func (e entry) due() []step {
	switch {
	case e.Poison:
		return []step{dead}
	case e.Imported:
		return []step{reserved}
	}
	return []step{accepted, reserved, charged, paid}
}

func (e entry) finished() bool {
	return !slices.ContainsFunc(e.due(), func(s step) bool { return e.count[s] == 0 })
}

// open reports whether the shop may still finish the order.
func (e entry) open() bool { return !e.finished() && e.count[dead] == 0 }

// end returns when the order was finished, or the present time if it isn't.
func (e entry) end() time.Time {
	if due := e.due(); e.finished() {
		return e.first[due[len(due)-1]]
	}
	return time.Now()
}

func (e entry) took() time.Duration { return e.end().Sub(e.first[sent]) }

// between returns the time between two steps, or 0 if one has not happened.
func (e entry) between(from, to step) time.Duration {
	if e.count[from] == 0 || e.count[to] == 0 {
		return 0
	}
	return e.first[to].Sub(e.first[from])
}

// A ledger has an entry for each order. It is safe for concurrent use.
type ledger struct {
	mu        sync.Mutex
	entries   []entry // the order with number n is at n-1
	strangers []int   // numbers that no order has, but some step
}

// add gives an order its number, and notes that it is sent now.
func (l *ledger) add(o order) order {
	l.mu.Lock()
	defer l.mu.Unlock()
	o.Number = len(l.entries) + 1
	e := entry{order: o}
	e.count[sent], e.first[sent] = 1, time.Now()
	l.entries = append(l.entries, e)
	return o
}

// note records a step of an order. process is empty if it is not known.
func (l *ledger) note(number int, s step, at time.Time, process string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if number < 1 || number > len(l.entries) {
		if !slices.Contains(l.strangers, number) {
			l.strangers = append(l.strangers, number)
		}
		return
	}
	e := &l.entries[number-1]
	if e.count[s] == 0 {
		e.first[s] = at
	}
	if s == reserved {
		e.handler = process
	}
	e.count[s]++
}

// after returns a copy of the entries, without the first n.
func (l *ledger) after(n int) []entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries[n:])
}

// An audit has the numbers of the orders that went wrong.
type audit struct {
	orders    int
	lost      []int
	doubled   []int
	wrongDead []int // a good order is dead, or a poison message is not
	strangers []int
}

func (l *ledger) audit() audit {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := audit{orders: len(l.entries), strangers: slices.Clone(l.strangers)}
	for _, e := range l.entries {
		switch {
		case e.Poison != (e.count[dead] > 0):
			a.wrongDead = append(a.wrongDead, e.Number)
		case !e.finished():
			a.lost = append(a.lost, e.Number)
		}
		if max(e.count[accepted], e.count[reserved], e.count[charged], e.count[paid]) > 1 {
			a.doubled = append(a.doubled, e.Number)
		}
	}
	return a
}

// err returns nil if every order took effect once.
func (a audit) err() error {
	list := func(what string, numbers []int) error {
		if len(numbers) == 0 {
			return nil
		}
		return fmt.Errorf("%s: %d, such as the numbers %v", what, len(numbers), numbers[:min(10, len(numbers))])
	}
	return errors.Join(list("lost or unfinished orders", a.lost), list("doubled orders", a.doubled),
		list("wrong or missing dead letters", a.wrongDead), list("orders that nobody has sent", a.strangers))
}
