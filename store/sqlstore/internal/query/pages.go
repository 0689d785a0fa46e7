package query

import "iter"

// A list reads this many rows at once. Between two pages it holds no
// connection, so the caller may use the store for each row.
const (
	MessagePage = 20 // whole messages
	AuditPage   = 100
	HeadPage    = 200 // messages without their content, with all errors
)

// Pages yields the rows of one page after the other. next reads the next page,
// of at most n rows. A limit of 0 is none.
func Pages[T any](limit, page int, next func(n int) ([]T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for left := limit; ; left -= page {
			n := page
			if limit > 0 {
				n = min(n, left)
			}
			items, err := next(n)
			if err != nil {
				var zero T
				yield(zero, err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
			if len(items) < page || (limit > 0 && left <= page) {
				return
			}
		}
	}
}
