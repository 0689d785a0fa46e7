package drivers

import (
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
)

// OutboxAdd returns the statement of docs/send/from-sql.md that adds a message. Its arguments are the
// topic, the ordering key, the payload and the options.
func OutboxAdd(d sqlstore.Dialect, n schema.Names) string {
	name := n.Table(d, "outbox_add")
	switch d {
	case sqlstore.PostgreSQL:
		return "SELECT " + name + "($1, $2, $3, $4)"
	case sqlstore.MariaDB:
		return "CALL " + name + "(?, ?, ?, ?)"
	}
	return "INSERT INTO " + name + " VALUES (?, ?, ?, ?)"
}
