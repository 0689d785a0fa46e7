package txdb

import (
	"database/sql"
	"database/sql/driver"
	"io"
	"reflect"
)

// memoryRows are the rows of a query of DB. Code that was written for a pool sends other
// statements while it reads rows, and one connection can't do both.
type memoryRows struct {
	columns []*sql.ColumnType
	rows    [][]any
	next    *memoryRows // the next result set, or nil
}

func readRows(rows *sql.Rows, err error) (driver.Rows, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	first := &memoryRows{}
	for set := first; ; set = set.next {
		if err := set.read(rows); err != nil {
			return nil, err
		}
		if !rows.NextResultSet() {
			return first, rows.Err()
		}
		set.next = &memoryRows{}
	}
}

func (r *memoryRows) read(rows *sql.Rows) (err error) {
	r.columns, err = rows.ColumnTypes()
	targets := make([]any, len(r.columns))
	for err == nil && rows.Next() {
		row := make([]any, len(r.columns))
		for i := range row {
			targets[i] = &row[i]
		}
		r.rows, err = append(r.rows, row), rows.Scan(targets...)
	}
	return err
}

func (r *memoryRows) Columns() []string {
	names := make([]string, len(r.columns))
	for i, c := range r.columns {
		names[i] = c.Name()
	}
	return names
}

func (r *memoryRows) Next(dest []driver.Value) error {
	if len(r.rows) == 0 {
		return io.EOF
	}
	for i, v := range r.rows[0] {
		dest[i] = v
	}
	r.rows = r.rows[1:]
	return nil
}

func (r *memoryRows) NextResultSet() error {
	if r.next == nil {
		return io.EOF
	}
	*r = *r.next
	return nil
}

func (r *memoryRows) HasNextResultSet() bool { return r.next != nil }
func (r *memoryRows) Close() error           { return nil }

func (r *memoryRows) ColumnTypeDatabaseTypeName(i int) string { return r.columns[i].DatabaseTypeName() }
func (r *memoryRows) ColumnTypeScanType(i int) reflect.Type   { return r.columns[i].ScanType() }
func (r *memoryRows) ColumnTypeNullable(i int) (bool, bool)   { return r.columns[i].Nullable() }
func (r *memoryRows) ColumnTypeLength(i int) (int64, bool)    { return r.columns[i].Length() }

func (r *memoryRows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	return r.columns[i].DecimalSize()
}
