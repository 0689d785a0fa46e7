package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/catalog/audit"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// Tables is a database with transactions of type Tx, and with a table for the handlers.
type Tables[Tx any] struct {
	Store  yekbar.Store[Tx]
	Insert func(ctx context.Context, tx Tx, name string) error // adds a row
	Count  func(name string) int                               // counts the committed rows of a name
	Backup func() *Database
	Close  func()
	// OutboxSQL executes the statement that adds a message. It is nil without SQL.
	OutboxSQL func(ctx context.Context, tx any, topic, key, payload, options string) error
}

// A Database is Tables without their type of transaction.
type Database struct {
	storage.Backend
	attempt func(context.Context, []yekbar.Claim, func(context.Context, any, []int) error) ([]yekbar.Claimed, error)
	bind    func(tx any) (yekbar.Session, error)
	insert  func(ctx context.Context, tx any, name string) error
	count   func(name string) int
	backup  func() *Database
	close   func()
	bySQL   func(ctx context.Context, tx any, topic, key, payload, options string) error
	turn    chan struct{} // see inTurn
	isCopy  bool          // see dump.go; it needs the lock
	open    int           // the calls of attempt that are under way; it needs the lock
}

// mayBlockAWrite reports whether a write could have to wait for a handler, as on SQLite. Such a write
// would wait for ever under the lock, which the handler needs too. It needs the lock.
func (db *Database) mayBlockAWrite() bool { return db.bySQL != nil && db.open > 0 }

// Database returns the tables for Run.
func (t Tables[Tx]) Database() *Database {
	return &Database{
		Backend: whole.Backend(t.Store), count: t.Count, backup: t.Backup, close: t.Close, bySQL: t.OutboxSQL, turn: make(chan struct{}, 1),
		attempt: func(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, any, []int) error) ([]yekbar.Claimed, error) {
			return t.Store.Attempt(ctx, claims, func(ctx context.Context, tx Tx, fresh []int) error { return fn(ctx, tx, fresh) })
		},
		bind:   func(tx any) (yekbar.Session, error) { return t.Store.Bind(tx.(Tx)) },
		insert: func(ctx context.Context, tx any, name string) error { return t.Insert(ctx, tx.(Tx), name) },
	}
}

// Memory returns an empty database in memory.
func Memory(links bool) *Database { return inMemory(memtest.NewWith(memstore.Config{Links: links})) }

func inMemory(s *memtest.Store) *Database {
	return Tables[*memstore.Tx]{
		Store: s,
		Insert: func(_ context.Context, tx *memstore.Tx, name string) error {
			rows, _ := tx.Get(name)
			return tx.Put(name, append(rows, 0))
		},
		Count: func(name string) int {
			rows, _ := s.Get(name)
			return len(rows)
		},
		Backup: func() *Database { return inMemory(s.Backup()) },
		Close:  func() {},
	}.Database()
}

// held returns all parked and dead messages.
func (db *Database) held() []*yekbar.HeldMessage {
	return must.Get(collect(db.Held(background, yekbar.HeldFilter{})))
}

func collect[T any](list iter.Seq2[T, error]) (all []T, _ error) {
	for v, err := range list {
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}

// A store is a database as one process reaches it. Each method of storage.Backend that sends a
// request needs its counterpart here, or it would meet no faults.
type store struct {
	*Database
	p *process
}

// Unwrap leads to the backend with its faults. It hides the database's SQL, whose statements would
// meet none.
func (s store) Unwrap() any { return struct{ storage.Backend }{s} }

// InTx panics, because the simulation's checks know only transactions with claims.
func (s store) InTx(context.Context, func(context.Context, any) error) error {
	panic("the simulation has no transactions without a claim")
}

// inTurn is do for a change of a consumer's row. The checks learn of these in the order of
// their commits, also if several have waited for SQLite's writer.
func (s store) inTurn(ctx context.Context, to server, what string, serve func(context.Context) error) error {
	return do(ctx, s.p, to, what, func(ctx context.Context) error {
		turn := s.turn
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
			return serve(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// Attempt meets faults before BEGIN, before COMMIT and after it.
func (s store) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, any, []int) error) ([]yekbar.Claimed, error) {
	var own any // the transaction, once a handler has it
	p, ids, began := s.p, []string{}, time.Now()
	for _, claim := range claims {
		ids = append(ids, claim.MessageID)
	}
	what := strings.Join(ids, " ")
	var wasAway bool
	p.locked(func() { wasAway = time.Since(p.askedAt) > heardFor })
	claimed, err := call(ctx, p, transactions, "claim "+what, func(ctx context.Context) ([]yekbar.Claimed, error) {
		counter := s.beginCounter(ctx)
		p.locked(func() { s.open++ })
		claimed, err := s.attempt(ctx, claims, func(ctx context.Context, tx any, fresh []int) error {
			own = tx
			defer p.offerCounter(tx, counter)()
			if err := cmp.Or(fn(ctx, tx, fresh), p.sharingError(claims, fresh), p.crowded(claims)); err != nil {
				return err
			}
			if next, ok := storage.NextClaim(ctx, claims[0]); ok {
				p.locked(func() { p.log("%s: sets %s aside to be claimed with COMMIT", p.name, next.MessageID) })
			}
			if err := do(ctx, p, transactions, "commit", func(context.Context) error { return nil }); err != nil {
				return err
			}
			return p.commitCounter(counter)
		})
		p.locked(func() {
			s.open--
			skipped := s.noteSkipped(ctx, claims, claimed)
			for _, f := range p.onCommit[own] {
				if err == nil {
					f()
				}
			}
			for _, it := range skipped {
				p.checkVersion(it, true)
				p.checkOrder(it)
			}
			delete(p.onCommit, own)
			for i, c := range claimed {
				if c.Fresh && claims[i].Replaces != nil {
					p.occurred("an ignored claim is replaced")
				}
				if c.Fresh {
					p.commits[claims[i].Consumer]++
					p.checkName(claims[i], wasAway)
				}
			}
		})
		return claimed, err
	})
	if errors.Is(err, yekbar.ErrInFlight) || errors.Is(err, yekbar.ErrTransient) || errors.Is(err, yekbar.ErrUnavailable) || ctx.Err() != nil {
		p.locked(func() { p.about(ids[0]).unstored++ })
	}
	if errors.Is(err, errCrowded) && time.Since(began) >= timeout { // it has occupied a handler in vain
		p.locked(func() { p.noteFault(0) })
	}
	if own != nil && err != nil && !errors.Is(err, errCrowded) {
		p.locked(func() { p.transactionFailed(ids, err, time.Since(began)) })
	}
	return claimed, err
}

// sharingError refuses a transaction in which a message with lasting state is not alone.
func (p *process) sharingError(claims []yekbar.Claim, fresh []int) (err error) {
	p.locked(func() {
		for _, i := range fresh {
			if it := p.items[bare(claims[i].MessageID)]; len(fresh) > 1 && claims[i].Apart && it != nil && it.kind == "lasting" {
				err = &yekbar.SharingError{What: it.name}
			}
		}
	})
	return err
}

// errCrowded is no message's failure: alone, each would have succeeded.
var errCrowded = fmt.Errorf("%w: another batch needs the same rows", yekbar.ErrTransient)

// crowded lets half of all batches fail, also in the calm.
func (p *process) crowded(claims []yekbar.Claim) (err error) {
	p.locked(func() {
		if p.on["crowded"] && len(claims) > 1 && p.random.IntN(2) == 0 {
			err = errCrowded
		}
	})
	return err
}

func (s store) Hold(ctx context.Context, h *yekbar.HeldMessage, version yekbar.Version) (bool, error) {
	var it *item
	s.p.locked(func() { it = s.p.itemOf(h) })
	what := fmt.Sprintf("hold %s %s as %s after %d attempts", it.name, h.State, h.Reason, h.Attempts)
	held, err := call(ctx, s.p, writes, what, func(ctx context.Context) (bool, error) {
		if s.p.refusesAsTooLarge(it) {
			return false, yekbar.ErrTooLarge
		}
		held, err := s.Database.Hold(ctx, h, version)
		if held && err == nil {
			s.p.locked(func() { s.p.checkHeld(it, h) })
		}
		return held, err
	})
	if err != nil {
		s.p.locked(func() { s.p.about(it.id).unstored++ })
	}
	return held, err
}

func (s store) ParkAll(ctx context.Context, messages []*yekbar.HeldMessage, wait time.Duration) ([]yekbar.Claimed, error) {
	var items []*item
	what := "park"
	s.p.locked(func() {
		for _, h := range messages {
			it := s.p.itemOf(h)
			items = append(items, it)
			what += " " + it.name
		}
	})

	claimed, err := call(ctx, s.p, writes, what, func(ctx context.Context) ([]yekbar.Claimed, error) {
		if slices.ContainsFunc(items, s.p.refusesAsTooLarge) {
			return nil, yekbar.ErrTooLarge
		}

		claimed, err := s.Database.ParkAll(ctx, messages, wait)
		s.p.locked(func() {
			for i, c := range claimed {
				if c.Fresh {
					s.p.checkHeld(items[i], messages[i])
				}
			}
		})
		return claimed, err
	})
	if err != nil {
		s.p.locked(func() {
			for _, it := range items {
				s.p.about(it.id).unstored++
			}
		})
	}
	return claimed, err
}

// refusesAsTooLarge reports whether the database can't store an item now.
func (p *process) refusesAsTooLarge(it *item) (tooLarge bool) {
	p.locked(func() {
		tooLarge = it.large && (!p.calm() || time.Since(p.calmSince) < patience/10)
		if tooLarge {
			p.noteFault(time.Minute) // its line may fill the worker until the next try, which comes within a minute
		}
	})
	return tooLarge
}

func (s store) HeldKeys(ctx context.Context, consumer string, filter storage.KeyFilter) ([]string, error) {
	return call(ctx, s.p, reads, "read-keys", func(ctx context.Context) ([]string, error) {
		keys, err := s.Database.HeldKeys(ctx, consumer, filter)
		if limit := filter.Limit; err == nil && limit > 0 && s.p.manyKeys && time.Now().Minute()%2 == 0 {
			keys = make([]string, limit) // there are so many others that the answer has none of the run's keys
			for i := range keys {
				keys[i] = fmt.Sprint("crowd-", i)
			}
		}
		return keys, err
	})
}

func (s store) TakeDue(ctx context.Context, consumer string, limit int, lease time.Duration) ([]*yekbar.HeldMessage, error) {
	return call(ctx, s.p, writes, "take-parked", func(ctx context.Context) ([]*yekbar.HeldMessage, error) {
		due, err := s.Database.TakeDue(ctx, consumer, limit, lease)
		for _, h := range due {
			h.Message.Resend = notDelivered
			s.p.locked(func() {
				it := s.p.itemOf(h)
				it.taken = true
				it.metNoConsumer = it.metNoConsumer || s.p.orders == nil
				s.p.log("%s: takes %s from the database", s.p.name, it.name)
				s.p.checkNotPaused(it)
			})
		}
		return due, err
	})
}

func (s store) RenewLease(ctx context.Context, l storage.Lease, d time.Duration) (time.Time, error) {
	return call(ctx, s.p, writes, "renew-lease "+l.MessageID, func(ctx context.Context) (time.Time, error) {
		occasion := "the lease of an effect is renewed"
		if l.Consumer == timerName {
			occasion = "a timer waits"
		}
		s.p.locked(func() { s.p.occurred(occasion) })
		return s.Database.RenewLease(ctx, l, d)
	})
}

func (s store) AddFailure(ctx context.Context, consumer, id, failure string) (storage.Attempts, error) {
	return call(ctx, s.p, writes, "count-failure "+id, func(ctx context.Context) (storage.Attempts, error) {
		a, err := s.Database.AddFailure(ctx, consumer, id, failure)
		s.p.locked(func() { s.p.checkAttempts(s.p.items[bare(id)], a.Failed, a.Errors) })
		return a, err
	})
}

func (s store) CountFailures(ctx context.Context, consumer, id string) (int, error) {
	return call(ctx, s.p, reads, "read-failures "+id, func(ctx context.Context) (int, error) { return s.Database.CountFailures(ctx, consumer, id) })
}

func (s store) Start(ctx context.Context, consumer, id string, within time.Duration) (storage.Attempts, error) {
	p, answered := s.p, false
	p.locked(func() { p.started[bare(id)] = true })
	a, err := call(ctx, p, writes, "record-start "+id, func(ctx context.Context) (storage.Attempts, error) {
		p.locked(func() {
			// A late record can't be told from a death, because its process doesn't know of it.
			if answered {
				p.about(id).deaths++
			}
		})

		earlier, err := s.Database.Start(ctx, consumer, id, within)
		if err == nil {
			p.locked(func() { p.checkStartRecord(id, within, earlier) })
		}
		return earlier, err
	})
	p.locked(func() { answered = true })
	return a, err
}

func (s store) ClearStart(ctx context.Context, consumer, id string) error {
	return do(ctx, s.p, writes, "clear-start "+id, func(ctx context.Context) error { return s.Database.ClearStart(ctx, consumer, id) })
}

func (s store) ClearAttempts(ctx context.Context, consumer, id string) error {
	return do(ctx, s.p, writes, "clear-attempts "+id, func(ctx context.Context) error { return s.Database.ClearAttempts(ctx, consumer, id) })
}

func (s store) Claim(ctx context.Context, consumer, id string) (yekbar.Claimed, error) {
	return call(ctx, s.p, reads, "read-claim", func(ctx context.Context) (yekbar.Claimed, error) { return s.Database.Claim(ctx, consumer, id) })
}

func (s store) Held(ctx context.Context, f yekbar.HeldFilter) iter.Seq2[*yekbar.HeldMessage, error] {
	return list(ctx, s.p, reads, "list-held", func(ctx context.Context) iter.Seq2[*yekbar.HeldMessage, error] { return s.Database.Held(ctx, f) })
}

func (s store) CountHeld(ctx context.Context, consumer string) (yekbar.ConsumerStatus, error) {
	return call(ctx, s.p, reads, "count-held", func(ctx context.Context) (yekbar.ConsumerStatus, error) { return s.Database.CountHeld(ctx, consumer) })
}

func (s store) LastApplied(ctx context.Context, consumer string) (time.Time, error) {
	return call(ctx, s.p, reads, "last-applied", func(ctx context.Context) (time.Time, error) { return s.Database.LastApplied(ctx, consumer) })
}

func (s store) Audit(ctx context.Context, f yekbar.AuditFilter) iter.Seq2[*yekbar.AuditEntry, error] {
	return list(ctx, s.p, reads, "read-audit", func(ctx context.Context) iter.Seq2[*yekbar.AuditEntry, error] { return s.Database.Audit(ctx, f) })
}

func (s store) Record(ctx context.Context, e yekbar.AuditEntry) error {
	return do(ctx, s.p, writes, "record "+e.Action, func(ctx context.Context) error {
		if e.Action == audit.Alarm || e.Action == audit.NothingRestored {
			return s.recordAlarm(ctx, e)
		}
		return s.Database.Record(ctx, e)
	})
}

func (s store) Consumers(ctx context.Context) ([]yekbar.ConsumerStatus, error) {
	return call(ctx, s.p, reads, "list-consumers", func(ctx context.Context) ([]yekbar.ConsumerStatus, error) { return s.Database.Consumers(ctx) })
}

func (s store) Paused(ctx context.Context, consumer string) (yekbar.Actor, bool, error) {
	return call2(ctx, s.p, reads, "read-pause", func(ctx context.Context) (yekbar.Actor, bool, error) {
		if consumer == s.p.release.name[consumerRole] {
			s.p.locked(func() { s.p.askedAt = time.Now() })
		}
		return s.Database.Paused(ctx, consumer)
	})
}

func (s store) Positions(ctx context.Context, consumer string) (map[string]string, error) {
	return call(ctx, s.p, reads, "read-positions", func(ctx context.Context) (map[string]string, error) { return s.Database.Positions(ctx, consumer) })
}

func (s store) Watermark(ctx context.Context, consumer string, retention time.Duration) (storage.Window, error) {
	return call(ctx, s.p, writes, "watermark", func(ctx context.Context) (storage.Window, error) {
		return s.Database.Watermark(ctx, consumer, retention)
	})
}

func (s store) Prune(ctx context.Context, consumer string, limit int) (int, bool, error) {
	return call2(ctx, s.p, writes, "prune", func(ctx context.Context) (int, bool, error) {
		n, more, err := s.Database.Prune(ctx, consumer, limit)
		if n > 0 {
			s.p.locked(func() { s.p.log("*** %s: deletes %d old claims", s.p.name, n) })
		}
		return n, more, err
	})
}

func (s store) PruneRests(ctx context.Context, consumer string, retention time.Duration) (bool, error) {
	return call(ctx, s.p, reads, "prune-rests", func(ctx context.Context) (bool, error) { return s.Database.PruneRests(ctx, consumer, retention) })
}

func (s store) SavePositions(ctx context.Context, consumer string, positions map[string]string) error {
	return do(ctx, s.p, writes, fmt.Sprint("save-positions ", positions), func(ctx context.Context) error { return s.Database.SavePositions(ctx, consumer, positions) })
}

func (s store) Entities(ctx context.Context, consumer, name string, limit int) ([]yekbar.StoredEntity, error) {
	return call(ctx, s.p, reads, "read-entities", func(ctx context.Context) ([]yekbar.StoredEntity, error) {
		return s.Database.Entities(ctx, consumer, name, limit)
	})
}

func (s store) Minutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return call(ctx, s.p, reads, "list-minutes", func(ctx context.Context) ([]storage.WorkerMinute, error) {
		return s.Database.Minutes(ctx, width, from)
	})
}

func (s store) SumMinutes(ctx context.Context, width time.Duration, from time.Time) ([]storage.WorkerMinute, error) {
	return call(ctx, s.p, reads, "sum-minutes", func(ctx context.Context) ([]storage.WorkerMinute, error) {
		return s.Database.SumMinutes(ctx, width, from)
	})
}

func (s store) ConfirmSubscription(ctx context.Context, consumer, subscription string, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "confirm-subscription", func(ctx context.Context) error {
		return s.Database.ConfirmSubscription(ctx, consumer, subscription, by)
	})
}

func (s store) EffectDone(ctx context.Context, consumer, id string, version yekbar.Version, answer []byte, by yekbar.Actor) error {
	return do(ctx, s.p, transactions, "effect-done "+id, func(ctx context.Context) error {
		return s.Database.EffectDone(ctx, consumer, id, version, answer, by)
	})
}

// transactionFailed notes which failures of a transaction rule 10 lets count, after a
// handler had it. It needs the lock.
func (w *world) transactionFailed(ids []string, err error, took time.Duration) {
	for _, id := range ids {
		e := w.about(id)
		lost := errors.Is(err, yekbar.ErrUnavailable) && !errors.Is(err, yekbar.ErrCommitUnknown) && !errors.Is(err, yekbar.ErrEnvironment)
		if lost {
			e.losses++
		}
		transient := errors.Is(err, yekbar.ErrTransient) && !errors.Is(err, errConflict)
		if took >= timeout || transient || lost && e.losses > 2 {
			e.failures++
		}
	}
}
