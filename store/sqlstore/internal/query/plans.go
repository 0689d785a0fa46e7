package query

import (
	"strconv"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/store/schema"
)

// These parts of statements keep PostgreSQL on the right index, whatever its statistics say.

// FirstInIndex is the LIMIT of a query whose order is that of an index.
//
// If PostgreSQL expects fewer than n rows, it reads all that there are, and sorts them. A subquery
// hides n. It then expects to need a tenth of the rows, and follows the index.
func (d Dialect) FirstInIndex(n int) string {
	if d.Kind == schema.PostgreSQL {
		return "LIMIT (SELECT " + strconv.Itoa(n) + ")"
	}
	return "LIMIT " + strconv.Itoa(n)
}

// FirstHeld returns the clauses from WHERE to LIMIT for the first n held messages h of a filter.
// Parked messages are ordered by their due times, and others by their positions. Unless dueAfter is
// zero, only messages that are due after it are read.
func (d Dialect) FirstHeld(f yekbar.HeldFilter, dueAfter time.Time, n int) (text string, args []any) {
	column := "h.position"
	if f.State == yekbar.StateParked {
		column = "h.due_at"
	}

	w, order := HeldWhere(f), Clauses("ORDER BY "+column, "LIMIT "+strconv.Itoa(n))
	if d.mayMissIndex(f) {
		w, order = heldInRange(f), Clauses("ORDER BY h.consumer_name, "+column, d.FirstInIndex(n))
	}

	if !dueAfter.IsZero() {
		w.Conditions = append(w.Conditions, "h.due_at > "+d.FromMicros("?"))
		w.Args = append(w.Args, dueAfter.UnixMicro())
	}
	return Clauses(w.Text(), order), w.Args
}

// NewestHeld is like FirstHeld, for the messages with the highest positions.
func (d Dialect) NewestHeld(f yekbar.HeldFilter, n int) (text string, args []any) {
	if d.mayMissIndex(f) && f.State == yekbar.StateDead { // no index has parked messages in this order
		w := heldInRange(f)
		return Clauses(w.Text(), "ORDER BY h.consumer_name DESC, h.position DESC", d.FirstInIndex(n)), w.Args
	}
	w := HeldWhere(f)
	return Clauses(w.Text(), "ORDER BY h.position DESC", "LIMIT "+strconv.Itoa(n)), w.Args
}

// OldestDead returns the clauses after FROM for the n dead messages h of a consumer that have the
// lowest positions, and meet some conditions.
func (d Dialect) OldestDead(consumer string, also Where, n int) (text string, args []any) {
	f := yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateDead}
	w := Where{Conditions: []string{"h.consumer_name = ?", "h.state = 'dead'"}, Args: []any{consumer}}
	order := "ORDER BY h.position"
	if d.Kind == schema.PostgreSQL {
		w = heldInRange(f)
		order = "ORDER BY h.consumer_name, h.position"
	}

	w.Conditions = append(w.Conditions, also.Conditions...)
	return Clauses(d.ForceIndex("`dead`"), w.Text(), order, d.FirstInIndex(n)), append(w.Args, also.Args...)
}

// mayMissIndex reports whether a filter needs the index of its state, and may not get it.
func (d Dialect) mayMissIndex(f yekbar.HeldFilter) bool {
	return d.Kind == schema.PostgreSQL && f.Consumer != "" && f.State != "" && f.MessageID == ""
}

// heldInRange is HeldWhere with the consumer as a range of one name.
//
// With "=", the index of all positions has the wanted order too. PostgreSQL walks through it if
// it expects early matches, and reads the whole table if there are none. With a range, only the
// index of the state has the order. The subqueries give all consumers the same plan.
func heldInRange(f yekbar.HeldFilter) Where {
	const name = "(SELECT ?::pg_catalog.text)"
	consumer := f.Consumer
	f.Consumer = ""

	w := HeldWhere(f)
	w.Conditions = append(w.Conditions, "h.consumer_name BETWEEN "+name+" AND "+name)
	w.Args = append(w.Args, consumer, consumer)
	return w
}
