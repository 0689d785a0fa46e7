package repositories_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/httpkey"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
	"github.com/yekbar-go/yekbar/yekbartest"
)

var quiet = slog.New(slog.DiscardHandler)

func TestFrom(t *testing.T) {
	t.Parallel()
	t.Run("pgxstore", func(t *testing.T) {
		t.Parallel()
		guarded, _ := pgxSite(t, true)
		plain, _ := pgxSite(t, false)
		checkAll(t, guarded, plain)
		t.Run("no guard", func(t *testing.T) { checkAll(t, plain, guarded) })
	})
	drivers.Each(t, func(t *testing.T, d drivers.Driver) {
		guarded, _ := sqlSite(t, d, true)
		other, _ := sqlSite(t, drivers.Named(t, "modernc"), true)
		checkAll(t, guarded, other)
		if d.Name == "pgx" {
			plain, _ := sqlSite(t, d, false)
			t.Run("no guard", func(t *testing.T) { checkAll(t, plain, other) })
		}
	})
}

func checkAll[Tx any](t *testing.T, s, other site[Tx]) {
	for name, check := range map[string]func(site[Tx]){
		"handlers":            site[Tx].checkHandlers,
		"wrapped stores":      site[Tx].checkWrapped,
		"a parked message":    site[Tx].checkParked,
		"httpkey":             site[Tx].checkRequest,
		"an effect":           site[Tx].checkEffect,
		"InTx":                site[Tx].checkInTx,
		"Outside":             site[Tx].checkOutside,
		"a StatementHandler":  site[Tx].checkStatements,
		"guards":              site[Tx].checkGuards,
		"Begin":               site[Tx].checkBegin,
		"an outlived context": site[Tx].checkOutlived,
		"late goroutines":     site[Tx].checkLateGoroutines,
		"a nested consumer":   site[Tx].checkNested,
		"another database":    func(s site[Tx]) { s.checkOtherDatabase(other.empty(s.TB)) },
	} {
		t.Run(name, func(t *testing.T) { check(s.empty(t)) })
	}
}

func (s site[Tx]) checkHandlers() {
	s.failsThenWorks(s.consumer(s.bookFlaky), "alone")
	s.failsThenWorks(s.consumer(s.bookFlaky), "a", "b", "c")
	builtOnce := s.from(context.Background())
	s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
		return s.failFirst(id, builtOnce.exec(ctx, insert(id)))
	}), "by the statement")
	s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
		return s.failFirst(id, s.from(ctx).exec(context.Background(), insert(id)))
	}), "by From")
	s.failsThenWorks(must.Get(yekbar.NewBatchConsumer("batch", s.store, func(ctx context.Context, _ Tx, ms []*yekbar.Message) error {
		for i, m := range ms {
			if err := s.bookFlaky(ctx, m.ID); err != nil {
				return &yekbar.BatchError{Index: i, Err: err}
			}
		}
		return nil
	}, yekbar.Config{})), "d", "e")
	s.booked(1, "alone", "a", "b", "c", "by the statement", "by From", "d", "e")
}

// A careless wrapper passes on its own context instead of the store's.
type careless[Tx any] struct{ yekbar.Store[Tx] }

func (c careless[Tx]) Attempt(ctx context.Context, claims []yekbar.Claim, fn func(context.Context, Tx, []int) error) ([]yekbar.Claimed, error) {
	return c.Store.Attempt(ctx, claims, func(_ context.Context, tx Tx, fresh []int) error { return fn(ctx, tx, fresh) })
}

func (s site[Tx]) checkWrapped() {
	for name, store := range map[string]yekbar.Store[Tx]{"plain": s.store, "careless": careless[Tx]{s.store}} {
		var unit querier
		s.store = yekbar.MapTx(store, func(ctx context.Context, tx Tx) (Tx, error) {
			unit = s.from(ctx)
			return tx, nil
		}, func(tx Tx) (Tx, error) { return tx, nil })
		s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
			return errors.Join(unit.exec(ctx, insert(id)), s.bookFlaky(ctx, id))
		}), name+"1", name+"2")
		s.booked(2, name+"1", name+"2")
	}
}

func (s site[Tx]) checkParked() {
	c, m := s.consumer(s.bookFlaky), yekbar.Message{ID: "a"}
	claim := must.Get(c.Identify(&m))
	h := &yekbar.HeldMessage{Consumer: c.Name(), MessageID: claim.MessageID, Fingerprint: claim.Fingerprint, State: yekbar.StateParked, Message: m}
	must.Get(whole.Backend(s.store).Hold(s.Context(), h, storage.AnyVersion))
	s.is(errorOf(c.ProcessHeld(s.Context(), h)), errFirst)
	s.is(errorOf(c.ProcessHeld(s.Context(), h)), nil)
	s.booked(1, "a")
}

func (s site[Tx]) checkRequest() {
	var kept context.Context
	h := must.Get(httpkey.New("api", s.store, func(_ http.ResponseWriter, r *http.Request, _ Tx) error {
		kept = context.WithoutCancel(r.Context()) //nolint:fatcontext // the context outlives its handler on purpose
		return s.bookFlaky(r.Context(), "a")
	}, httpkey.Config{Caller: httpkey.Anyone, Logger: quiet}))
	for _, want := range []int{500, 200, 200} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil)
		r.Header.Set("Idempotency-Key", "k")
		h.ServeHTTP(w, r)
		if w.Code != want {
			s.Errorf("status %d, want %d", w.Code, want)
		}
	}
	s.is(s.book(kept, "a"), yekbar.ErrTxDone)
	s.booked(1, "a")
}

func (s site[Tx]) inTx(ctx context.Context, fn func(context.Context, Tx) error) error {
	return s.store.InTx(ctx, fn)
}

func (s site[Tx]) checkEffect() {
	call := func(ctx context.Context, _ *effect.Call) ([]byte, error) { return []byte("ok"), s.book(ctx, "call") }
	then := func(ctx context.Context, _ Tx, _ *effect.Call, _ []byte) error {
		if err := s.bookFlaky(ctx, "then"); err != nil {
			return fmt.Errorf("%w: %w", yekbar.ErrTransient, err) // is repeated at once
		}
		return s.book(ctx, "done")
	}
	e := must.Get(effect.New("charge", s.store, call, then, effect.Config{Repeat: time.Hour}))
	s.is(s.inTx(s.Context(), func(ctx context.Context, tx Tx) error { return e.Plan(ctx, tx, &yekbar.Message{ID: "e"}) }), nil)
	ctx, stop := context.WithCancel(s.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { s.is(must.Get(e.Worker(worker.Config{Logger: quiet})).Run(ctx), nil) })
	await.True(s, time.Minute, "the effect is done", func() bool { return s.count(ctx, "done") > 0 })
	s.booked(1, "call", "then")
}

func (s site[Tx]) checkInTx() {
	var kept context.Context
	for _, want := range []error{errFirst, nil} {
		s.is(s.inTx(s.Context(), func(ctx context.Context, _ Tx) error {
			kept = ctx //nolint:fatcontext // the context outlives its handler on purpose
			return s.bookFlaky(ctx, "a")
		}), want)
	}
	s.is(s.book(kept, "a"), yekbar.ErrTxDone)
	s.booked(1, "a")
}

// It reads, because SQLite has one writer.
func (s site[Tx]) checkOutside() {
	look := func(ctx context.Context) error {
		s.is(s.book(ctx, "a"), nil)
		var seen [4]int
		outside := yekbar.Outside(ctx)
		for i, pair := range [][2]context.Context{{ctx, ctx}, {outside, ctx}, {ctx, outside}, {outside, outside}} {
			if err := s.from(pair[0]).scan(pair[1], "SELECT count(*) FROM bookings", &seen[i]); err != nil {
				return err // the first run is stopped, because a count after an INSERT needs a higher level
			}
		}
		if seen != [4]int{1, 0, 0, 0} {
			s.Errorf("the uncommitted row was seen %v times, want only without Outside", seen)
		}
		return errFirst
	}
	s.is(s.handle(look), errFirst)
	s.is(s.inTx(s.Context(), func(ctx context.Context, _ Tx) error { return look(ctx) }), errFirst)
}

func (s site[Tx]) checkStatements() {
	c := must.Get(yekbar.NewStatementConsumer("statements", s.store, func(ctx context.Context, m *yekbar.Message) ([]yekbar.Statement, error) {
		if m.ID == "reads" {
			s.count(yekbar.Outside(ctx), m.ID)
		} else {
			s.is(s.book(ctx, m.ID), yekbar.ErrOutside)
		}
		return []yekbar.Statement{{SQL: insert(m.ID)}}, nil
	}, yekbar.Config{}))
	s.is(deliver(s.Context(), c, "hides", "reads"), yekbar.ErrOutside)
	s.booked(0, "hides")
	s.booked(1, "reads")
}

func (s site[Tx]) checkGuards() {
	if !s.guarded {
		return
	}
	for text, want := range map[string]error{"COMMIT": yekbar.ErrBoundary, "SELECT abs(-9223372036854775807 - 1)": yekbar.ErrRolledBack} {
		s.is(s.handle(func(ctx context.Context) error {
			s.is(s.book(ctx, "a"), nil)
			_ = s.from(ctx).exec(ctx, text)
			return nil
		}), want)
	}
	s.booked(0, "a")
	s.is(s.inTx(s.Context(), func(ctx context.Context, tx Tx) error {
		used := must.Get(s.store.Bind(tx)).(interface{ WatchUse() func() bool }).WatchUse()
		s.count(ctx, "a")
		if !used() {
			s.Error("WatchUse has missed the statement")
		}
		return nil
	}), nil)
}

func (s site[Tx]) checkBegin() {
	s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
		tx := must.Get(s.from(ctx).begin(ctx))
		s.is(tx.exec(insert("undone")), nil)
		_ = tx.exec("nonsense")
		s.is(tx.rollback(), nil)
		tx = must.Get(s.from(ctx).begin(ctx))
		defer func() { _ = tx.rollback() }()
		return s.failFirst(id, errors.Join(tx.exec(insert(id)), tx.commit()))
	}), "a", "b")

	for _, result := range []error{nil, yekbar.ErrIgnored} {
		var open transaction
		s.says(deliver(s.Context(), s.consumer(func(ctx context.Context, id string) error {
			if id != "left open" {
				return s.book(ctx, id)
			}
			open = must.Get(s.from(ctx).begin(context.WithoutCancel(ctx)))
			return errors.Join(open.exec(insert(id)), result)
		}), "left open", "next"), "did not end it")
		if open.exec == nil {
			s.Fatal("the handler has not run")
		}
		s.is(open.exec(insert("left open")), yekbar.ErrTxDone)
		s.is(open.commit(), yekbar.ErrTxDone)
	}
	s.booked(0, "undone", "left open")
	s.booked(1, "a", "b")
	s.booked(2, "next")
}

func (s site[Tx]) checkOutlived() {
	for _, end := range []func() error{
		func() error { return nil },
		func() error { return errFirst }, // pgxstore takes this message out of the open transaction
		func() error { panic(errFirst) },
	} {
		var old context.Context
		var kept querier
		useLate := func(now context.Context) {
			for _, late := range []struct {
				querier
				ctx context.Context
			}{{s.from(old), old}, {s.from(now), old}, {kept, now}, {kept, context.Background()}} {
				s.is(late.exec(late.ctx, insert("late")), yekbar.ErrTxDone)
				s.is(late.scan(late.ctx, "SELECT 1", new(int)), yekbar.ErrTxDone)
				s.is(errorOf(late.begin(late.ctx)), yekbar.ErrTxDone)
			}
		}
		_ = deliver(s.Context(), s.consumer(func(ctx context.Context, id string) error {
			if id == "first" {
				old, kept = context.WithoutCancel(ctx), s.from(ctx) //nolint:fatcontext // the context outlives its handler on purpose
				return end()
			}
			useLate(ctx)
			return s.book(ctx, id)
		}), "first", "second")
		useLate(s.Context())
		s.is(s.book(yekbar.Outside(old), "on purpose"), nil)
	}
	s.booked(0, "late")
	s.booked(3, "second", "on purpose")
}

// Goroutines write while their handlers return. Each write is committed or gets an error.
func (s site[Tx]) checkLateGoroutines() {
	var late sync.WaitGroup
	var written atomic.Int64
	s.is(deliver(s.Context(), s.consumer(func(ctx context.Context, id string) error {
		for range 4 {
			late.Go(func() {
				for range 20 {
					if s.book(context.WithoutCancel(ctx), "late") == nil {
						written.Add(1)
					}
				}
			})
		}
		return s.book(ctx, id)
	}), "a", "b", "c", "d"), nil)
	late.Wait()
	s.booked(int(written.Load()), "late")
}

func (s site[Tx]) checkNested() {
	if storage.HasOneWriter(whole.Backend(s.store)) {
		return // on SQLite a handler can't begin a second transaction
	}
	inner := s.consumer(s.book)
	s.failsThenWorks(s.consumer(func(ctx context.Context, id string) error {
		return errors.Join(deliver(ctx, inner, "inner"), s.bookFlaky(ctx, id))
	}), "outer")
	s.booked(1, "inner", "outer")
}

func (s site[Tx]) checkOtherDatabase(other site[Tx]) {
	inner := other.consumer(other.book)
	s.failsThenWorks(must.Get(yekbar.NewConsumer("two", s.store, func(ctx context.Context, _ Tx, _ *yekbar.Message) error {
		s.is(other.book(yekbar.Outside(ctx), "pool"), nil)
		s.is(deliver(ctx, inner, "inner"), nil)
		return other.inTx(ctx, func(ctx context.Context, _ Tx) error {
			return errors.Join(other.book(ctx, "both"), s.bookFlaky(ctx, "both"))
		})
	}, yekbar.Config{Logger: quiet})), "m")
	s.booked(0, "pool", "inner")
	s.booked(1, "both")
	other.booked(1, "both", "inner")
	other.booked(2, "pool") // as every write would be without From

	// So the other pool's guard refuses such a write, unless it is on purpose.
	if other.guarded {
		s.is(s.handle(func(ctx context.Context) error { return other.book(ctx, "refused") }), yekbar.ErrOutside)
		other.booked(0, "refused")
	}
}

func TestFromPassesYekbartest(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) {
		runYekbartest(t, func(t testing.TB) site[*sql.Tx] {
			s, _ := sqlSite(t, drivers.Named(t, "modernc"), true)
			return s
		})
	})
	t.Run("pgxstore", func(t *testing.T) {
		servers.Long(t)
		runYekbartest(t, func(t testing.TB) site[pgx.Tx] {
			s, _ := pgxSite(t, true)
			return s
		})
	})
}

func runYekbartest[Tx any](t *testing.T, open func(testing.TB) site[Tx]) {
	yekbartest.Run(t, yekbartest.Fixture[Tx]{
		Messages: []*yekbar.Message{{ID: "a"}, {ID: "b"}},
		New: func(t testing.TB) yekbartest.Instance[Tx] {
			s := open(t)
			book := func(ctx context.Context, _ Tx, m *yekbar.Message) error { return s.book(ctx, m.ID) }
			return yekbartest.Instance[Tx]{
				Store: s.store,
				Consumer: func(store yekbar.Store[Tx]) (*yekbar.Consumer[Tx], error) {
					return yekbar.NewConsumer("bookings", store, book, yekbar.Config{})
				},
				State: func(ctx context.Context) (string, error) {
					return fmt.Sprint(s.count(ctx, "a"), s.count(ctx, "b")), nil
				},
			}
		},
	})
}
