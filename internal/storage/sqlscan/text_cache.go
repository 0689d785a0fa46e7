package sqlscan

import (
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/store/schema"
)

// A textCache has the results for the first texts. Most programs execute the same texts again and
// again. The zero value is empty. It is safe for concurrent use.
type textCache[Result any] struct {
	results sync.Map // cacheKey → Result
	count   atomic.Int64
}

const (
	maxCached       = 1000
	maxCachedLength = 4096 // bytes of a text
)

type cacheKey struct {
	dialect schema.Dialect
	sql     string
}

func (c *textCache[Result]) get(d schema.Dialect, sql string) (r Result, known bool) {
	stored, _ := c.results.Load(cacheKey{d, sql})
	r, known = stored.(Result)
	return r, known
}

func (c *textCache[Result]) put(d schema.Dialect, sql string, r Result) {
	if len(sql) <= maxCachedLength && c.count.Add(1) <= maxCached {
		c.results.Store(cacheKey{d, sql}, r)
	}
}
