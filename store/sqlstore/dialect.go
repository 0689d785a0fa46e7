package sqlstore

import (
	"fmt"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A Dialect is a database's SQL.
type Dialect uint8

const (
	PostgreSQL Dialect = iota + 1
	MariaDB            // and MySQL
	SQLite
)

// String returns the dialect's name in the package schema.
func (d Dialect) String() string {
	switch d {
	case PostgreSQL, MariaDB, SQLite:
		return string(d.schema())
	}
	return fmt.Sprintf("Dialect(%d)", uint8(d))
}

func (d Dialect) schema() schema.Dialect {
	switch d {
	case PostgreSQL:
		return schema.PostgreSQL
	case MariaDB:
		return schema.MariaDB
	case SQLite:
		return schema.SQLite
	}
	return ""
}
