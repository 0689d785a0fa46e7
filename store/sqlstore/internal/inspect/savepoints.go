package inspect

import (
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Savepoints follows a transaction's savepoints. It compares names as the
// databases do: sqlscan folds the names that PostgreSQL folds, and MariaDB and
// SQLite ignore case even in quotes.
type Savepoints struct {
	Dialect schema.Dialect
	names   []string
}

// Has reports whether a savepoint of this name exists.
func (s *Savepoints) Has(name string) bool { return s.find(name) >= 0 }

// Apply records the changes of a text that the database has executed.
func (s *Savepoints) Apply(executed Result) {
	for _, change := range executed.savepoints {
		change(s)
	}
}

func (s *Savepoints) key(name string) string {
	if s.Dialect == schema.PostgreSQL {
		return name
	}
	return strings.ToLower(name)
}

// find returns -1 if there is no savepoint of this name.
func (s *Savepoints) find(name string) int {
	name = s.key(name)
	for i := len(s.names) - 1; i >= 0; i-- {
		if s.names[i] == name {
			return i
		}
	}
	return -1
}

// set adds a savepoint. MariaDB drops an older one of the same name; the others
// keep both.
func (s *Savepoints) set(name string) {
	if i := s.find(name); i >= 0 && s.Dialect == schema.MariaDB {
		s.names = append(s.names[:i], s.names[i+1:]...)
	}
	s.names = append(s.names, s.key(name))
}

// rollbackTo drops the savepoints that were set after this one.
func (s *Savepoints) rollbackTo(name string) {
	if i := s.find(name); i >= 0 {
		s.names = s.names[:i+1]
	}
}

// release drops the savepoint and those that were set after it.
func (s *Savepoints) release(name string) {
	if i := s.find(name); i >= 0 {
		s.names = s.names[:i]
	}
}
