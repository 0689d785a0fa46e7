package pgxstore

import (
	"fmt"

	"github.com/yekbar-go/yekbar"
)

// maxStatement is how many bytes PostgreSQL takes in one statement
// (PQ_LARGE_MESSAGE_LIMIT), less some room for the rest of a row. pgx copies larger
// arguments before it refuses them, and then closes the connection.
const maxStatement = 1<<30 - 4<<10

// checkSize returns yekbar.ErrTooLarge if PostgreSQL can't take these arguments.
func checkSize(args []any) error {
	size := 0
	for _, arg := range args {
		switch v := arg.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		case []string:
			size += arraySize(v)
		case [][]byte:
			size += arraySize(v)
		}
	}
	if size > maxStatement {
		return fmt.Errorf("%w: it has %d bytes, and PostgreSQL takes %d in a statement", yekbar.ErrTooLarge, size, maxStatement)
	}
	return nil
}

func arraySize[T string | []byte](values []T) (size int) {
	for _, v := range values {
		size += 4 + len(v) // its length comes first
	}
	return size
}
