package adopt

import (
	"context"
	"database/sql"
	"slices"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A library is one whose inbox table can be recognised by its columns. Imported
// without the right flags, each of these tables would make wrong claims.
type library struct {
	inbox   string
	columns []string // some of the table's columns, as plain returns them
	// sent is the column with the time at which the messages that the handler
	// sent were delivered; "": the library has that elsewhere.
	sent string
	// consumed is the column with the time at which the message was processed;
	// "": every row was processed.
	consumed string
	// wrong says which flags are wrong or missing; "" if all are right. column
	// returns how the table spells a column.
	wrong func(t *Table, column func(plain string) string) string
}

var libraries = []library{
	{"MassTransit's inbox", []string{"messageid", "consumerid", "consumed", "delivered"}, "delivered", "consumed", func(t *Table, column func(string) string) string {
		if plain(t.Time) == "consumed" {
			return ""
		}
		return "it also has messages that were received, but not consumed yet. Add --time-column " + column("consumed")
	}},
	{"NServiceBus's outbox", []string{"messageid", "dispatched", "dispatchedat", "operations"}, "dispatchedat", "", func(*Table, func(string) string) string { return "" }},
	{"Wolverine's inbox", []string{"status", "ownerid", "receivedat", "keepuntil"}, "", "", func(t *Table, column func(string) string) string {
		if plain(t.Done) == "status" {
			return ""
		}
		return "it also has messages that are not handled yet. Add --done-column " + column("status") + " --done-value Handled"
	}},
	{"CAP's inbox", []string{"statusname", "content", "retries", "expiresat"}, "", "", func(t *Table, column func(string) string) string {
		switch {
		case plain(t.ID) == "id":
			return "its " + column("id") + " is not the message's ID. That ID is in the JSON of " + column("content") + ", under Headers, cap-msg-id. Import a view that has this ID for the rows whose " + column("statusname") + " is Succeeded"
		case plain(t.Done) != "statusname":
			return "it also has messages that failed or wait. Add --done-column " + column("statusname") + " --done-value Succeeded"
		}
		return ""
	}},
}

// library returns the library that the table belongs to, or nil. It returns an
// error if the flags are wrong for that library's table.
func (t *Table) library(columns []string) (*library, error) {
	column := func(name string) string { return spelled(columns, name) }
	for _, l := range libraries {
		missing := func(c string) bool { return !slices.Contains(columns, column(c)) }
		if slices.ContainsFunc(l.columns, missing) {
			continue
		}
		if wrong := l.wrong(t, column); wrong != "" {
			return nil, usage("%s looks like %s: %s", t.Name, l.inbox, wrong)
		}
		return &l, nil
	}
	return nil, nil
}

// checkSent refuses a table if the old library still has to deliver messages
// that its handlers sent. If the rows became claims, nobody would deliver those
// messages. If they didn't, the handlers would run again.
func (t *Table) checkSent(ctx context.Context, db *sql.DB, d schema.Dialect, l *library, columns []string) error {
	if l == nil || l.sent == "" || t.Unsent {
		return nil
	}
	sent := spelled(columns, l.sent)
	text := "SELECT COUNT(*) FROM " + t.quoted(d) + " WHERE " + schema.Quote(d, sent) + " IS NULL"
	if l.consumed != "" {
		text += " AND " + schema.Quote(d, spelled(columns, l.consumed)) + " IS NOT NULL"
	}
	where, args := t.whereConsumer(d)
	if where != "" {
		text += " AND " + where
	}
	var n int
	if err := db.QueryRowContext(ctx, text, args...).Scan(&n); err != nil {
		return t.failed(err)
	}
	if n > 0 {
		return usage("%s looks like %s, and has no %s for %d of the processed messages: the messages that their handlers sent are not delivered yet. Let the old consumer run until they are, or add --unsent to lose them", t.Name, l.inbox, sent, n)
	}
	return nil
}

// spelled returns how the table spells a plain column name. If the table has no
// such column, it returns the plain name.
func spelled(columns []string, name string) string {
	for _, c := range columns {
		if plain(c) == name {
			return c
		}
	}
	return name
}
