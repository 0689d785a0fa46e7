package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/orders"
	"github.com/yekbar-go/yekbar/internal/run/wait"
)

const (
	// The shop reads its orders in parts, up to one of these limits. It stocks
	// the articles of a part with one statement, and then publishes the orders.
	partOrders = 64
	partBytes  = 1 << 20
	// maxCopyDistance is how many messages may be between an order and its copy.
	maxCopyDistance = 200
	// maxUndelivered is how many messages may wait for the workers before the
	// shop pauses.
	maxUndelivered = 50_000
	// maxReported is how many bad lines of the input are printed. All are counted.
	maxReported = 20
)

// A shop publishes orders, some of them twice, and adds them to the ledger.
type shop struct {
	source      orders.Source
	duplicates  float64 // percent
	random      *rand.Rand
	queue       *shopQueue
	ledger      *ledger
	stock       func(ctx context.Context, articles []string) error
	complain    func(format string, args ...any)
	undelivered func() uint64 // messages that the workers have not received yet
	dir         string        // for temporary files

	bad    []badMessage // to publish among the orders
	copies []outgoing   // to publish later
	reused int          // so many invoice numbers are still to be used for a second order

	orders    atomic.Int64     // published so far, without copies
	messages  atomic.Int64     // published so far
	twice     int64            // copies published so far
	badSent   map[string]int64 // bad messages published so far, by reason
	bads      atomic.Int64     // the same, of all reasons
	badLines  int              // lines of the input that are not orders
	conflicts int              // orders with the invoice number of another one
}

// An outgoing order is one to publish.
type outgoing struct {
	invoice string
	text    []byte
	due     int64 // for a copy: publish it after this number of messages
}

// run publishes all orders. It leaves those that conflict with an earlier order to
// publishConflicts.
func (s *shop) run(ctx context.Context) error {
	conflicts, err := os.Create(s.conflictsFile())
	if err != nil {
		return fmt.Errorf("store the orders whose invoice number was used before: %w", err)
	}
	defer conflicts.Close()
	for {
		part, articles, err := s.part(conflicts)
		if len(articles) > 0 {
			if err := s.stock(ctx, articles); err != nil {
				return err
			}
		}
		for _, o := range part {
			if err := s.publish(ctx, o); err != nil {
				return err
			}
			if s.random.Float64()*100 < s.duplicates {
				// Half of the copies follow at once, so that two workers get
				// both at the same time.
				o.due = s.messages.Load() + int64(s.random.IntN(2)*s.random.IntN(maxCopyDistance))
				s.copies = append(s.copies, o)
			}
			if err := s.publishDue(ctx, s.messages.Load()); err != nil {
				return err
			}
			if err := s.publishBad(ctx, s.messages.Load()); err != nil {
				return err
			}
		}
		s.orders.Store(int64(len(s.ledger.orders)))
		switch {
		case errors.Is(err, io.EOF):
			if err := s.publishDue(ctx, math.MaxInt64); err != nil {
				return err
			}
			if err := s.publishBad(ctx, math.MaxInt64); err != nil {
				return err
			}
			if err := conflicts.Close(); err != nil {
				return fmt.Errorf("store the orders whose invoice number was used before: %w", err)
			}
			return s.queue.finish(ctx)
		case err != nil:
			return err
		}
	}
}

// part reads the next orders, and returns the articles that are new. It may
// return orders together with io.EOF or another error.
func (s *shop) part(conflicts io.Writer) (part []outgoing, articles []string, err error) {
	size := 0
	for len(part) < partOrders && size < partBytes {
		o, text, err := s.source.Next()
		var line *orders.LineError
		switch {
		case errors.As(err, &line):
			s.badLine(line)
			continue
		case errors.Is(err, io.EOF):
			return part, articles, err
		case err != nil:
			// The input is broken from here on. The orders before it count.
			s.badLine(err)
			return part, articles, io.EOF
		}
		if most := s.queue.Publisher.MaxSize(); most > 0 && len(text) > most {
			s.badLine(fmt.Errorf("invoice %q has %d bytes, but the broker accepts only %d", o.Invoice, len(text), most))
			continue
		}
		kind, more := s.ledger.enter(o, text)
		articles = append(articles, more...)
		switch kind {
		case isConflict:
			if err := s.keepConflict(conflicts, text); err != nil {
				return part, articles, err
			}
			continue
		case isCopy:
			s.twice++
		case isNew:
			if s.reused > 0 {
				s.reused--
				if err := s.keepConflict(conflicts, badOrder(o.Invoice, yekbar.ReasonConflict)); err != nil {
					return part, articles, err
				}
			}
		}
		part = append(part, outgoing{invoice: o.Invoice, text: bytes.Clone(text)})
		size += len(text)
	}
	return part, articles, nil
}

// keepConflict stores an order for publishConflicts.
func (s *shop) keepConflict(conflicts io.Writer, text []byte) error {
	s.conflicts++
	if _, err := conflicts.Write(append(slices.Clone(text), '\n')); err != nil {
		return fmt.Errorf("store the orders whose invoice number was used before: %w", err)
	}
	return nil
}

func (s *shop) badLine(err error) {
	s.badLines++
	switch {
	case s.badLines <= maxReported:
		s.complain("input: %v", err)
	case s.badLines == maxReported+1:
		s.complain("input: more lines are not orders; they are counted, but not printed")
	}
}

// publishDue publishes the copies that are due after n messages.
func (s *shop) publishDue(ctx context.Context, n int64) error {
	rest := s.copies[:0]
	for _, c := range s.copies {
		if c.due > n {
			rest = append(rest, c)
			continue
		}
		s.twice++
		if err := s.publish(ctx, c); err != nil {
			return err
		}
	}
	clear(s.copies[len(rest):])
	s.copies = rest
	return nil
}

// publishBad publishes the bad messages that are due after n messages.
func (s *shop) publishBad(ctx context.Context, n int64) error {
	for len(s.bad) > 0 && s.bad[0].due <= n {
		m := s.bad[0]
		s.bad = s.bad[1:]
		message := s.queue.message(m.header, m.text)
		if err := s.queue.publishBad(ctx, m.reason, message); err != nil {
			return err
		}
		s.badSent[m.reason]++
		s.bads.Add(1)
		s.messages.Add(1)
	}
	return nil
}

// publishConflicts publishes the orders whose invoice number an earlier order
// has. It must be called after the earlier orders were applied: otherwise it is
// random which of the two is applied, and which is the conflict.
func (s *shop) publishConflicts(ctx context.Context) error {
	f, err := os.Open(s.conflictsFile())
	if err != nil {
		return fmt.Errorf("read the orders whose invoice number was used before: %w", err)
	}
	defer f.Close()
	r, err := orders.NewReader(f)
	if err != nil {
		return fmt.Errorf("read the orders whose invoice number was used before: %w", err)
	}
	for ctx.Err() == nil {
		o, text, err := r.Next()
		if errors.Is(err, io.EOF) {
			return s.queue.finish(ctx)
		}
		if err != nil {
			return fmt.Errorf("read the orders whose invoice number was used before: %w", err)
		}
		if err := s.queue.publishBad(ctx, yekbar.ReasonConflict, s.queue.order(o.Invoice, bytes.Clone(text))); err != nil {
			return err
		}
		s.badSent[yekbar.ReasonConflict]++
		s.bads.Add(1)
		s.messages.Add(1)
	}
	return ctx.Err()
}

func (s *shop) conflictsFile() string { return filepath.Join(s.dir, "conflicts.ndjson") }

// publish publishes an order. It waits while the workers are too far behind.
func (s *shop) publish(ctx context.Context, o outgoing) error {
	for s.undelivered() > maxUndelivered {
		wait.For(ctx, 50*time.Millisecond)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if err := s.queue.publish(ctx, s.queue.order(o.invoice, o.text)); err != nil {
		return err
	}
	s.messages.Add(1)
	return ctx.Err()
}
