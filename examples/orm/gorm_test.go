package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"testing"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
	"gorm.io/plugin/dbresolver"

	"github.com/yekbar-go/yekbar"
)

type Booking struct {
	ID        string
	ParentID  *string
	Parts     []Booking `gorm:"foreignKey:ParentID"`
	DeletedAt gorm.DeletedAt
	After     func(*gorm.DB) error `gorm:"-"`
}

func (b *Booking) AfterCreate(db *gorm.DB) error {
	if b.After == nil {
		return nil
	}
	return b.After(db)
}

func book(db *gorm.DB, id string) error { return db.Create(&Booking{ID: id}).Error }

// bookAndFail books in a Transaction that is rolled back.
func bookAndFail(db *gorm.DB, id string) error {
	return expect(errLater, db.Transaction(func(db *gorm.DB) error { return errors.Join(book(db, id), errLater) }))
}

func wantBookings(db *gorm.DB, want int) error {
	var all []Booking
	return errors.Join(db.Select("id").Find(&all).Error, equal(len(all), want))
}

var gormUses = []struct {
	name, want string
	use        func(*gorm.DB) error
}{
	{"Create, Update and Delete", "b tea=99", func(db *gorm.DB) error {
		return errors.Join(book(db, "a"), db.Save(&Booking{ID: "b"}).Error, book(db, "c"),
			db.Delete(&Booking{ID: "a"}).Error, db.Unscoped().Delete(&Booking{ID: "c"}).Error, wantBookings(db, 1), wantBookings(db.Unscoped(), 2),
			db.Model(&Stock{ID: "tea"}).Update("units", gorm.Expr("units - 1")).Error)
	}},
	{"Exec, Raw and Row", "a", func(db *gorm.DB) error {
		var raw, row int
		return errors.Join(db.Exec("INSERT INTO bookings (id) VALUES (?)", "a").Error, db.Raw("SELECT count(*) FROM bookings").Scan(&raw).Error,
			db.Table("bookings").Select("count(*)").Row().Scan(&row), equal(raw, 1), equal(row, 1))
	}},
	{"a statement that is used again", "a b", func(db *gorm.DB) error {
		bookings := db.Table("bookings")
		return errors.Join(bookings.Create(map[string]any{"id": "a"}).Error, bookings.Exec("INSERT INTO bookings (id) VALUES ('b')").Error)
	}},
	{"Transaction", "a c", func(db *gorm.DB) error {
		return errors.Join(book(db, "a"), bookAndFail(db, "b"), db.Transaction(func(db *gorm.DB) error { return book(db, "c") }))
	}},
	{"Transaction in a Transaction", "a c", func(db *gorm.DB) error {
		return db.Transaction(func(db *gorm.DB) error {
			if db.DisableNestedTransaction { // the inner one undoes nothing, as on a pool
				return errors.Join(book(db, "a"), bookAndFail(db, "c"))
			}
			return errors.Join(book(db, "a"), bookAndFail(db, "b"), book(db, "c"))
		})
	}},
	{"a failed statement in a Transaction", "a b", func(db *gorm.DB) error {
		return errors.Join(book(db, "a"), equal(db.Transaction(func(db *gorm.DB) error { return book(db, "a") }) != nil, true), book(db, "b"))
	}},
	{"Transactions of several goroutines", "a0 a1 a2", func(db *gorm.DB) error {
		var all sync.WaitGroup
		errs := make([]error, 6)
		for i := range 3 {
			all.Go(func() { errs[i] = db.Transaction(func(db *gorm.DB) error { return book(db, fmt.Sprint("a", i)) }) })
			all.Go(func() { errs[3+i] = bookAndFail(db, fmt.Sprint("b", i)) })
		}
		all.Wait()
		return errors.Join(errs...)
	}},
	{"Begin, SavePoint, Commit and Rollback", "b d", func(db *gorm.DB) error {
		undone := db.Begin()
		if err := errors.Join(book(undone, "a"), undone.Rollback().Error); err != nil {
			return err
		}
		kept := db.Begin()
		defer kept.Rollback()
		return errors.Join(book(kept, "b"), kept.SavePoint("s").Error, book(kept, "c"), kept.RollbackTo("s").Error, book(kept, "d"), kept.Commit().Error)
	}},
	{"the clauses of dbresolver", "a b c", func(db *gorm.DB) error {
		for i, c := range []clause.Expression{dbresolver.Write, dbresolver.Read, dbresolver.Use("bookings")} {
			tx := db.Clauses(c).Begin()
			if err := errors.Join(book(tx, "abc"[i:i+1]), tx.Commit().Error, wantBookings(db.Clauses(c), i+1)); err != nil {
				return err
			}
		}
		return nil
	}},
	{"Connection and DB", "a b", func(db *gorm.DB) error {
		_, err := must(db.DB()).Exec("INSERT INTO bookings (id) VALUES ('a')")
		return errors.Join(err, db.Connection(func(db *gorm.DB) error { return book(db, "b") }))
	}},
	{"new sessions", "a b", func(db *gorm.DB) error {
		return errors.Join(book(db.Session(&gorm.Session{NewDB: true}), "a"), book(db.WithContext(context.Background()), "b"))
	}},
	{"PrepareStmt in a Transaction", "a", func(db *gorm.DB) error {
		return db.Transaction(func(db *gorm.DB) error { return book(db.Session(&gorm.Session{PrepareStmt: true}), "a") })
	}},
	{"a hook", "a b", func(db *gorm.DB) error {
		return db.Create(&Booking{ID: "a", After: func(db *gorm.DB) error { return book(db, "b") }}).Error
	}},
	{"a hook that fails", "", func(db *gorm.DB) error {
		fail := func(*gorm.DB) error { return errLater }
		if db.SkipDefaultTransaction {
			return db.Create(&Booking{ID: "a", After: func(db *gorm.DB) error {
				return errors.Join(bookAndFail(db, "b"), db.Delete(&Booking{ID: "a"}).Error)
			}}).Error
		}
		return expect(errLater, db.Create(&Booking{ID: "a", After: fail}).Error)
	}},
	{"associations", "a b c", func(db *gorm.DB) error {
		a, read := &Booking{ID: "a", Parts: []Booking{{ID: "b"}}}, &Booking{ID: "a"}
		return errors.Join(db.Create(a).Error, db.Model(a).Association("Parts").Append(&Booking{ID: "c"}),
			db.Preload("Parts").First(read).Error, equal(len(read.Parts), 2))
	}},
	{"CreateInBatches", "a b c", func(db *gorm.DB) error {
		return db.CreateInBatches([]Booking{{ID: "a"}, {ID: "b"}, {ID: "c"}}, 2).Error
	}},
	{"generics and a subquery", "a tea=1", func(db *gorm.DB) error {
		ctx := db.Statement.Context
		err := gorm.G[Booking](db).Create(ctx, &Booking{ID: "a"})
		_, updateErr := gorm.G[Stock](db).Where("id = ?", "tea").Update(ctx, "units", db.Model(&Booking{}).Select("count(*)"))
		return errors.Join(err, updateErr)
	}},
}

func (l ledger) openGORM(config gorm.Config, plugins ...gorm.Plugin) *gorm.DB {
	if config.Logger == nil {
		config.Logger = logger.Discard
	}
	root := must(gorm.Open(gormDialector(l.pool, l.dialect), &config))
	for _, p := range plugins {
		must(0, root.Use(p))
	}
	return root
}

// resolver sends all reads, and the writes of bookings, to a pool without a guard.
func (l ledger) resolver() gorm.Plugin {
	other := []gorm.Dialector{gormDialector(l.other, l.dialect)}
	return dbresolver.Register(dbresolver.Config{Replicas: other}).Register(dbresolver.Config{Sources: other}, "bookings")
}

func TestGORMStaysInTheTransaction(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, l ledger) {
		all := gorm.Config{PrepareStmt: true, SkipDefaultTransaction: true, DisableNestedTransaction: true}
		for name, setup := range map[string]struct {
			root    *gorm.DB
			session gorm.Session
		}{
			"defaults":             {root: l.openGORM(gorm.Config{})},
			"dbresolver":           {root: l.openGORM(gorm.Config{}, l.resolver())},
			"options of the root":  {root: l.openGORM(all, l.resolver())},
			"PrepareStmt, session": {l.openGORM(gorm.Config{PrepareStmt: true}), gorm.Session{PrepareStmt: true}},
			"options of a session": {l.openGORM(gorm.Config{}, l.resolver()), gorm.Session{PrepareStmt: true, SkipDefaultTransaction: true, DisableNestedTransaction: true}},
		} {
			for _, u := range gormUses {
				l.wantOnce(t, name+": "+u.name, u.want, func(ctx context.Context, tx *sql.Tx) error {
					return u.use(gormIn(ctx, setup.root, tx).Session(&setup.session))
				})
			}
			// The root still works beside handlers, and leaves its prepared statements for the next ones.
			prepared := setup.root.Session(&gorm.Session{PrepareStmt: true})
			if err := errors.Join(book(prepared, "a"), wantBookings(prepared, 1)); err != nil {
				t.Errorf("%s: the root fails after the handlers: %v", name, err)
			}
			l.reset()
			l.wantOnce(t, name+": after the root", "a", func(ctx context.Context, tx *sql.Tx) error {
				db := gormIn(ctx, setup.root, tx).Session(&gorm.Session{PrepareStmt: true})
				return errors.Join(book(db, "a"), wantBookings(db, 1))
			})
		}
	})
}

// Both handlers send the same statement while both transactions are open.
func TestGORMKeepsHandlersApart(t *testing.T) {
	t.Parallel()
	l := newLedger(t, onPostgreSQL)
	root := l.openGORM(gorm.Config{SkipDefaultTransaction: true})
	var booked, all sync.WaitGroup
	booked.Add(2)
	consumer := newConsumer(l.store, func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		err := book(gormIn(ctx, root, tx).Session(&gorm.Session{PrepareStmt: true}), m.ID)
		booked.Done()
		booked.Wait()
		if m.ID == "undone" {
			return errLater
		}
		return err
	})
	for _, id := range []string{"kept", "undone"} {
		all.Go(func() { _, _ = consumer.Process(t.Context(), &yekbar.Message{ID: id}) })
	}
	all.Wait()
	if l.state() != "kept" {
		t.Errorf("the bookings are %q, want only that of the handler that succeeded", l.state())
	}
}

// A plugin counts what is created.
type plugin struct {
	name           string
	begun, created int
}

func (p *plugin) Name() string { return p.name }

func (p *plugin) Initialize(db *gorm.DB) error {
	p.begun++
	return db.Callback().Create().After("gorm:create").Register(p.name, func(*gorm.DB) { p.created++ })
}

func TestGORMKeepsPluginsAndItsLog(t *testing.T) {
	t.Parallel()
	l := newLedger(t, onSQLite)
	var lines strings.Builder
	audit := &plugin{name: "audit"}
	root := l.openGORM(gorm.Config{Logger: logger.New(log.New(&lines, "", 0), logger.Config{LogLevel: logger.Info})}, audit)
	l.wantOnce(t, "m", "a", func(ctx context.Context, tx *sql.Tx) error { return book(gormIn(ctx, root, tx), "a") })
	if audit.begun != 1 || audit.created != 2 {
		t.Errorf("the plugin was initialized %d times, and saw %d of 2 bookings", audit.begun, audit.created)
	}
	if strings.Count(lines.String(), "INSERT") != 2 || strings.Count(lines.String(), "gorm_test.go:") != 2 {
		t.Errorf("want two statements in the log, each with its line in this file:\n%s", &lines)
	}
}

func TestGORMWithACacheIsRefused(t *testing.T) {
	t.Parallel()
	l := newLedger(t, onSQLite)
	root := l.openGORM(gorm.Config{}, &plugin{name: "gorm:caches"})
	_, err := newConsumer(l.store, func(ctx context.Context, tx *sql.Tx, _ *yekbar.Message) error {
		return book(gormIn(ctx, root, tx), "a")
	}).Process(t.Context(), &yekbar.Message{ID: "m"})
	if !errors.Is(err, yekbar.ErrEnvironment) || !strings.Contains(err.Error(), `"gorm:caches"`) || l.state() != "" {
		t.Errorf("got %v and the bookings %q, want ErrEnvironment with the plugin's name", err, l.state())
	}
}
