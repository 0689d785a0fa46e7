package writeback

import (
	"slices"
	"sync"
)

// A write says how the messages of a consumer have changed one table.
type write struct {
	inserted    bool
	updated     bool
	deleted     bool
	writtenBack bool
	assigned    names // columns
}

// writes has a write for each table. The zero value is empty. It is safe for concurrent use.
type writes struct {
	mu      sync.Mutex
	byTable map[string]*write
}

// maxTables bounds the memory for handlers that make up the names of their tables. The writes of
// further tables count for all tables.
const maxTables = 1000

// note is called before a statement is sent.
func (ws *writes) note(u *Use) {
	if !u.Writes() {
		return
	}

	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, table := range u.Inserts {
		ws.entry(table).inserted = true
	}
	for _, table := range u.Deletes {
		ws.entry(table).deleted = true
	}
	for _, table := range u.Updates {
		w := ws.entry(table)
		w.updated = true
		w.assigned.add(u.Assigns...)
	}
}

// noteWrittenBack is called for a table that a handler has read without a lock, and then updated.
func (ws *writes) noteWrittenBack(table string) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.entry(table).writtenBack = true
}

func (ws *writes) entry(table string) *write {
	if ws.byTable == nil {
		ws.byTable = map[string]*write{}
	}
	if ws.byTable[table] == nil && len(ws.byTable) >= maxTables {
		table = Any
	}
	if ws.byTable[table] == nil {
		ws.byTable[table] = new(write)
	}
	return ws.byTable[table]
}

// named returns the writes that have named a table.
func (ws *writes) named(table string) write {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.byTable[table]; w != nil {
		return *w
	}
	return write{}
}

// of returns the writes that may have hit a table.
func (ws *writes) of(table string) write {
	own := ws.named(table)
	unnamed := ws.named(Any)
	if len(unnamed.assigned) > 0 {
		own.assigned = slices.Concat(own.assigned, unnamed.assigned)
	}

	own.inserted = own.inserted || unnamed.inserted
	own.updated = own.updated || unnamed.updated
	own.deleted = own.deleted || unnamed.deleted
	own.writtenBack = own.writtenBack || unnamed.writtenBack
	return own
}
