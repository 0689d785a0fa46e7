package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A workload says which rows an order changes, and how.
type workload struct {
	name  string
	about string
	// An order changes each of the first among rows of the table, the lowest first. So
	// transactions with one order can't deadlock.
	each, among int
	// reads makes the handler read its row before it writes.
	reads bool
	// keyless orders have no ordering key, so the orders of one row run at the same time.
	keyless bool
	// share is the most orders that a contestant gets, in per cent of --messages.
	share int
}

var workloads = []workload{
	{name: "one", about: "one UPDATE of one of 10,000 rows", each: 1, among: rows, share: 400},
	{name: "three", about: "three statements: SELECT FOR UPDATE, UPDATE, INSERT", each: 1, among: rows, reads: true, share: 100},
	{name: "three-hot", about: "the same three statements, always for the same row, without ordering keys", each: 1, among: 1, reads: true, keyless: true, share: 50},
	{name: "contended", about: "two of 200 rows, the lower first", each: 2, among: 200, share: 100},
	{name: "hot", about: "one UPDATE, always of the same row", each: 1, among: 1, share: 50},
	{name: "twenty", about: "20 of 10,000 rows, the lowest first", each: 20, among: rows, share: 25},
}

func findWorkload(name string) (workload, error) {
	var names []string
	for _, w := range workloads {
		if names = append(names, w.name); w.name == name {
			return w, nil
		}
	}
	return workload{}, fmt.Errorf("there is no workload %q; use some of %s", name, strings.Join(names, ", "))
}

// orders returns n orders. Each takes a random number of units, so that a lost order and a
// doubled one of the same row don't hide each other.
func (w workload) orders(prefix string, n int) []order {
	all := make([]order, n)
	for i := range all {
		o := order{ID: fmt.Sprintf("%s-%d", prefix, i), Units: rand.IntN(1_000_000) + 1, Reads: w.reads, Note: note, keyless: w.keyless}
		for len(o.Rows) < w.each {
			if row := rand.IntN(w.among) + 1; !slices.Contains(o.Rows, row) {
				o.Rows = append(o.Rows, row)
			}
		}
		slices.Sort(o.Rows)
		all[i] = o
	}
	return all
}

// warmUp returns the orders that come before the measured ones. They have the workload's
// statements, but no contention, so that its beginning is measured too.
func (w workload) warmUp(n int) []order {
	w.each, w.among = 1, rows
	return w.orders("first", n)
}

// A querier is a transaction, or a connection that is in one.
type querier interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
}

// change makes an order's change, and waits for each statement.
func (w *work) change(ctx context.Context, tx querier, o order) error {
	return w.changeWith(ctx, tx, o, func(sql string, args ...any) error {
		_, err := tx.Exec(ctx, sql, args...)
		return err
	})
}

// changeWith makes an order's change. It reads with tx, and gives the other statements to
// write. Every contestant calls it in its handler.
func (w *work) changeWith(ctx context.Context, tx querier, o order, write func(sql string, args ...any) error) error {
	if err := w.fault(o, before); err != nil {
		return err
	}
	for _, row := range o.Rows {
		var err error
		if o.Reads {
			err = w.readAndWrite(ctx, tx, o, row, write)
		} else {
			err = write("UPDATE stock SET units = units - $2 WHERE id = $1", row, o.Units)
		}
		if err != nil {
			return err
		}
	}
	return w.fault(o, after)
}

func (w *work) readAndWrite(ctx context.Context, tx querier, o order, row int, write func(sql string, args ...any) error) error {
	read := "SELECT units FROM stock WHERE id = $1 FOR UPDATE"
	if w.readsWithoutLock {
		read = "SELECT units FROM stock WHERE id = $1"
	}

	var units int64
	if err := tx.QueryRow(ctx, read, row).Scan(&units); err != nil {
		return err
	}
	if err := write("UPDATE stock SET units = $2 WHERE id = $1", row, units-int64(o.Units)); err != nil {
		return err
	}
	return write("INSERT INTO ledger VALUES ($1)", o.ID)
}
