package query

import (
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// Into returns a function that scans a row into dest.
func Into(dest ...any) func(*sql.Rows) error {
	return func(rows *sql.Rows) error { return rows.Scan(dest...) }
}

// An Instant scans a time that [Dialect.Micros] selected. NULL is the zero time.
type Instant struct{ time.Time }

// Scan implements sql.Scanner.
func (t *Instant) Scan(v any) error {
	switch v := v.(type) {
	case nil:
		t.Time = time.Time{}
		return nil
	case int64:
		t.Time = time.UnixMicro(v).UTC()
		return nil
	case time.Time:
		t.Time = v.UTC()
		return nil
	case []byte:
		return t.parse(string(v))
	case string:
		return t.parse(v)
	}
	return fmt.Errorf("sqlstore: the driver returned a time as %T", v)
}

func (t *Instant) parse(s string) error {
	if parsed, err := time.Parse(time.RFC3339Nano, s); err == nil {
		t.Time = parsed.UTC()
		return nil
	}
	whole, _, _ := strings.Cut(s, ".") // the server may have computed a decimal
	micros, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return fmt.Errorf("sqlstore: the driver returned a time as %q", s)
	}
	t.Time = time.UnixMicro(micros).UTC()
	return nil
}

// Encoded scans text that sqlvalue.EncodeText wrote. NULL is "".
func Encoded(to *string) sql.Scanner { return encoded{to} }

type encoded struct{ to *string }

// Scan implements sql.Scanner.
func (e encoded) Scan(v any) error {
	var text sql.NullString
	err := text.Scan(v)
	if err == nil {
		*e.to, err = sqlvalue.DecodeText(text.String)
	}
	return err
}

// An Integer scans an int. database/sql would format the number, and parse it again.
type Integer int

// Scan implements sql.Scanner. NULL is 0.
func (i *Integer) Scan(v any) error {
	if n, ok := v.(int64); ok {
		*i = Integer(n)
		return nil
	}
	var n sql.NullInt64
	err := n.Scan(v)
	*i = Integer(n.Int64)
	return err
}
