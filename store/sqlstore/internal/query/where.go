package query

import (
	"strings"

	"github.com/yekbar-go/yekbar"
)

// A Where collects the conditions of a WHERE clause.
type Where struct {
	Conditions []string
	Args       []any
}

// Equal adds a condition, unless value is "".
func (w *Where) Equal(column, value string) {
	if value != "" {
		w.Conditions, w.Args = append(w.Conditions, column+" = ?"), append(w.Args, value)
	}
}

// Before adds the condition that a column is less than n, unless n is 0.
func (w *Where) Before(column string, n int64) {
	if n != 0 {
		w.Conditions, w.Args = append(w.Conditions, column+" < ?"), append(w.Args, n)
	}
}

// Text returns the clause, or "" without conditions.
func (w *Where) Text() string {
	if len(w.Conditions) == 0 {
		return ""
	}
	return " WHERE " + strings.Join(w.Conditions, " AND ")
}

// HeldWhere returns the conditions of a filter, for the table of held messages as h.
func HeldWhere(f yekbar.HeldFilter) (w Where) {
	w.Equal("h.consumer_name", f.Consumer)
	w.Equal("h.message_id", f.MessageID)
	w.Equal("h.reason", f.Reason)
	if f.State == yekbar.StateParked || f.State == yekbar.StateDead {
		// With a placeholder, a prepared statement can't use the index of the state.
		w.Conditions = append(w.Conditions, "h.state = '"+string(f.State)+"'")
	} else {
		w.Equal("h.state", string(f.State))
	}
	w.Before("h.position", f.After)
	return w
}
