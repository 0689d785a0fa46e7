// Package bodylimit limits the size of the bodies of all open HTTP requests together.
//
// Bytes count when they arrive. So a client that only announces a large body takes no room.
package bodylimit

import (
	"errors"
	"io"
	"sync/atomic"
)

// ErrFull is the error of reading a body that exceeds the limit.
var ErrFull = errors.New("the bodies of all open requests are too large together")

// A Limit is safe for concurrent use.
type Limit struct {
	Max  int64 // in bytes; 0: no limit
	used atomic.Int64
}

// Used returns how many bytes count at the moment.
func (l *Limit) Used() int64 { return l.used.Load() }

// Count returns a reader whose bytes count against the limit until its Release.
func (l *Limit) Count(from io.Reader) *Body { return &Body{limit: l, from: from} }

// A Body reads one body.
type Body struct {
	limit *Limit
	from  io.Reader
	size  int64
}

// Read implements io.Reader. After ErrFull, the caller must drop the bytes that it has read.
func (b *Body) Read(p []byte) (int, error) {
	n, err := b.from.Read(p)
	b.size += int64(n)

	used := b.limit.used.Add(int64(n))
	if b.limit.Max > 0 && used > b.limit.Max {
		// The other bodies get the room at once, or all of them might fail together.
		b.Release()
		return n, ErrFull
	}
	return n, err
}

// Release ends the count of the bytes that were read.
func (b *Body) Release() {
	b.limit.used.Add(-b.size)
	b.size = 0
}
