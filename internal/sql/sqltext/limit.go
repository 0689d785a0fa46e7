package sqltext

import (
	"reflect"
	"strconv"
	"strings"

	"github.com/yekbar-go/yekbar/store/schema"
)

// Query returns a query and its arguments as they are sent: see [Number]. For MariaDB and MySQL
// it writes the numbers of LIMIT and OFFSET into the text. Vitess prepares a query for one shard
// by running it with NULL for each argument, and LIMIT NULL is an error.
func Query(d schema.Dialect, text string, args []any) (string, []any) {
	if d != schema.MariaDB || strings.Count(text, "?") != len(args) {
		return Number(d, text), args
	}
	var (
		done strings.Builder
		rest []any
	)
	for _, arg := range args {
		before, after, _ := strings.Cut(text, "?")
		done.WriteString(before)
		if n := reflect.ValueOf(arg); n.CanInt() && (strings.HasSuffix(before, "LIMIT ") || strings.HasSuffix(before, "OFFSET ")) {
			done.WriteString(strconv.FormatInt(n.Int(), 10))
		} else {
			done.WriteByte('?')
			rest = append(rest, arg)
		}
		text = after
	}
	return done.String() + text, rest
}

// AllRows ends an UPDATE or DELETE that may change very many rows. Without a LIMIT, Vitess
// refuses more than 10,000.
func AllRows(d schema.Dialect) string {
	if d == schema.MariaDB {
		return "LIMIT 9223372036854775807"
	}
	return ""
}
