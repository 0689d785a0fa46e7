package sqlstore

import "github.com/yekbar-go/yekbar/store/schema"

// A Dialect is a database's variant of SQL. The packages schema and sqlbroker take the same type.
type Dialect = schema.Dialect

// MariaDB and MySQL are two names of one dialect. The store asks the server which of them it is.
const (
	PostgreSQL = schema.PostgreSQL
	MariaDB    = schema.MariaDB
	MySQL      = schema.MySQL
	SQLite     = schema.SQLite
)
