package demo

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/brokers"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
)

// relayProcesses is the number of relays.
const relayProcesses = 2

// second has the second service, and the relays that publish the first
// service's outbox to it.
type second struct {
	config   Config // Database is the second service's
	database *database.Database
	tables   *tables
	queue    *brokers.Queue
	outbox   outboxtable.Queue // the first service's
	relays   *crew
	crew     *crew

	stats   outboxtable.Stats
	backlog brokers.Backlog
	quiet   quiet
}

// openSecond checks the URL of the second database.
func openSecond(c Config, dir string) (*second, error) {
	s := &second{config: c}
	s.config.Database = c.SecondDatabase
	if s.config.Database == "" {
		s.config.Database = "sqlite:" + filepath.Join(dir, "invoices.db")
	}
	var err error
	if s.database, err = database.Parse(s.config.Database); err != nil {
		return nil, fmt.Errorf("--second-database: %w", err)
	}
	return s, nil
}

// temporaryDatabase reports whether the database is deleted at the end of the run.
func (s *second) temporaryDatabase(dir string) bool { return filepath.Dir(s.database.File) == dir }

// removeQueue deletes the queue between the services.
func (s *second) removeQueue(q *shopQueue) error {
	ctx, cancel := context.WithTimeout(context.Background(), publishTimeout)
	defer cancel()
	if s.queue.Publisher != nil { // if the workers listen, there may be none
		_ = s.queue.Publisher.Close(ctx) // see shopQueue.remove
	}
	if s.queue.Remove == nil {
		return nil
	}
	return q.fail(s.queue.Remove(ctx))
}

// shares divides the kills among the first service, the relays and the second
// service.
func shares(kills int) (first, relays, second int) {
	third := kills / 3
	return kills - 2*third, third, third
}

// start starts the relays and the workers.
func (s *second) start(first Config, orders int, say func(string, ...any)) error {
	c := s.config
	_, relayKills, kills := shares(c.Kills)
	s.relays = newCrew(c, workerConfig{Role: relays, Database: first.Database, Seed: c.Seed}, func(int) (string, string) { return s.queue.PublisherURL, "" },
		newKillerAt(relayKills, orders, c.Seed+1, afterRead, afterPublish, beforeRecord), say)
	s.crew = newCrew(c, workerConfig{Role: booksInvoice, Database: c.Database, Seed: c.Seed}, func(n int) (string, string) { return s.queue.Source(n, nil) },
		newKiller(kills, orders, c.Seed+2), say)
	for n := range relayProcesses {
		if err := s.relays.start(n + 1); err != nil {
			return err
		}
	}
	for n := range s.config.Workers {
		if err := s.crew.start(n + 1); err != nil {
			return err
		}
	}
	return nil
}

// stop stops the processes that were started.
func (s *second) stop() error {
	var errs []error
	for _, c := range s.crews() {
		errs = append(errs, c.stop())
	}
	return errors.Join(errs...)
}

// crews returns the relays and the workers, if they were started.
func (s *second) crews() []*crew {
	var all []*crew
	for _, c := range []*crew{s.relays, s.crew} {
		if c != nil {
			all = append(all, c)
		}
	}
	return all
}

// look reports whether the second service has booked all accepted orders.
// accepted is their number. look asks the outbox, the broker and, if the broker
// doesn't know, the database.
func (s *second) look(ctx context.Context, accepted int64) (settled bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	if s.stats, err = s.outbox.Stats(ctx); err != nil {
		return false, err
	}
	if s.queue.Backlog != nil {
		if s.backlog, err = s.queue.Backlog(ctx); err != nil {
			return false, err
		}
	}
	if s.stats.Waiting+s.stats.Scheduled > 0 || !s.backlog.Empty() {
		return false, nil
	}
	return s.backlog.Whole || s.quiet.check(int64(s.relays.results)+s.crew.deliveries, s.crew.ready(), func() bool {
		n, err := s.tables.countOrders(ctx)
		return err == nil && n >= accepted
	}), nil
}

// killsFinished reports whether all kills have happened and all processes are
// ready again. It makes the remaining kills at once.
func (s *second) killsFinished() bool {
	all := true
	for _, c := range s.crews() {
		if !c.finished() {
			all = false
			c.killer.finish(c.workers)
		}
	}
	return all
}

// signs returns a number that grows as long as something happens; see stall.
func (s *second) signs() int {
	n := 0
	for _, c := range s.crews() {
		n += c.results + c.killer.count()
	}
	return n
}

func (s *second) kills() int { return s.relays.killer.count() + s.crew.killer.count() }

// report compares the books with the ledger.
func (s *second) report(ctx context.Context, l *ledger) (*SecondReport, error) {
	b, err := s.tables.readBooks(ctx)
	if err != nil {
		return nil, err
	}
	if s.stats, err = s.outbox.Stats(ctx); err != nil {
		return nil, s.tables.fail("can't count the messages that are left in the outbox", err)
	}
	r := &SecondReport{
		Database: s.database.String(), Tables: s.tables.where(),
		Left: s.stats.Waiting + s.stats.Scheduled + s.stats.Dead, Sent: int64(s.relays.results),
		Deliveries: s.crew.deliveries, Applied: b.applied, Duplicates: s.crew.duplicates,
		Lost: int64(len(l.orders)) - b.orders, Doubled: b.doubled, Examples: b.examples,
		Differing: b.differing(l), Expected: l.total(), Found: total(b.units), LinesExpected: total(l.lines), LinesFound: total(b.lines),
		RelayKills: s.relays.killer.done, Kills: s.crew.killer.done,
	}
	r.Exact = r.Left == 0 && r.Lost == 0 && r.Doubled == 0 && r.Differing == 0
	return r, nil
}
