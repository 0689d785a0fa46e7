package webhook

import (
	"errors"
	"io"
	"sync/atomic"
)

// A bodyLimit limits the size of all bodies in memory together.
type bodyLimit struct {
	max  int64 // in bytes; 0: no limit
	used atomic.Int64
}

// totalBodyBytes returns the limit of all bodies together. There is none if MaxBody is
// set: the caller has then chosen how much memory requests may use. So call it
// before withDefaults, which sets MaxBody.
func (c Config) totalBodyBytes() int64 {
	if c.MaxBody > 0 {
		return 0
	}
	c = c.withDefaults()
	return max(int64(c.MaxRequests)<<20, c.MaxBody)
}

var errBodiesFull = errors.New("the bodies of all open requests are too large together: raise Config.MaxRequests, or set Config.MaxBody")

// A countedBody reads one body. Its bytes count against the limit until release.
type countedBody struct {
	limit *bodyLimit
	from  io.Reader
	size  int64
}

func (l *bodyLimit) count(from io.Reader) *countedBody { return &countedBody{limit: l, from: from} }

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.size += int64(n)

	used := b.limit.used.Add(int64(n))
	if b.limit.max > 0 && used > b.limit.max {
		return n, errBodiesFull
	}
	return n, err
}

func (b *countedBody) release() { b.limit.used.Add(-b.size) }
