package query

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
)

// These clauses select the rows of a message, and those of a consumer.
const (
	OfMessage  = "WHERE consumer_name = ? AND message_id = ?"
	OfConsumer = "WHERE consumer_name = ?"
)

// Clauses joins the clauses of a statement, one a line. It leaves out empty ones.
func Clauses(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}

// Numbers returns a list of SQL literals.
func Numbers(ns []int64) string {
	var b []byte
	for i, n := range ns {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, n, 10)
	}
	return string(b)
}

// Quoted makes a list of SQL strings. The names are Yekbar's own and need no
// escaping.
func Quoted(names []string) string { return "'" + strings.Join(names, "', '") + "'" }

// HexLiteral is b as a binary string in SQL. No character set and no SQL mode
// changes it. A text with literals needs no prepared statement, which saves a
// round trip.
func HexLiteral(b []byte) string {
	if b == nil {
		return "NULL"
	}
	return "X'" + hex.EncodeToString(b) + "'"
}

// HexText is HexLiteral for a text.
func HexText(s string) string { return HexLiteral([]byte(s)) }

// BytesOrNull keeps some drivers from writing an empty value for a nil slice.
func BytesOrNull(b []byte) any {
	if b == nil {
		return nil
	}
	return b
}
