package sqlscan

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"regexp"
	"strconv"

	"github.com/yekbar-go/yekbar"
)

// Until version 7 of the tables, the options of PostgreSQL's outbox_add were jsonb, so pgx encoded
// a map or a struct for them. Since version 8 an argument without a cast is text. Callers of both
// versions exist, and no set of functions serves them all.

// uncastOptions matches a call whose last argument is a parameter without a cast.
var uncastOptions = regexp.MustCompile(`outbox_add(?:_bytes)?"?\s*\((?:[^()]|\([^()]*\))*\$(\d+)\s*\)`)

// ExplainOutboxOptions takes the driver's error of a statement. If the driver itself has refused a
// call of outbox_add whose options are a map or a struct without a cast, it adds the cure. It also
// adds yekbar.ErrEnvironment, because no message is to blame. Other errors are returned as they are.
func ExplainOutboxOptions(err error, sql string, args []any) error {
	if err == nil || !isDriversOwn(err) {
		return err
	}

	for _, call := range uncastOptions.FindAllStringSubmatch(sql, -1) {
		n, _ := strconv.Atoi(call[1]) // a number that is too large is no argument's
		if 1 <= n && n <= len(args) && isObject(args[n-1]) {
			return fmt.Errorf("%w: write $%d::jsonb to pass a map or a struct as the options of outbox_add: %w", yekbar.ErrEnvironment, n, err)
		}
	}
	return err
}

// isDriversOwn reports whether an error comes neither from the server, nor from the connection or a context.
func isDriversOwn(err error) bool {
	for _, other := range []error{context.Canceled, driver.ErrBadConn, io.EOF, io.ErrUnexpectedEOF} {
		if errors.Is(err, other) {
			return false
		}
	}
	return !errors.As(err, new(interface{ SQLState() string })) && !errors.As(err, new(net.Error))
}

// isObject reports whether an argument is a map or a struct that doesn't make a text of itself.
func isObject(arg any) bool {
	if _, makesText := arg.(driver.Valuer); makesText {
		return false
	}
	kind := reflect.Indirect(reflect.ValueOf(arg)).Kind()
	return kind == reflect.Map || kind == reflect.Struct
}
