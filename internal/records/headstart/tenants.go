package headstart

import (
	"hash/fnv"
	"math"
	"sync"
	"time"
)

// A tenant gets a head start while it has lately planned no more effects than its limit. The
// limits are small, because the beginning of each flood has these head starts too.
const (
	longLimit, longMemory   = 16, time.Minute      // in the long run, 16 a minute
	shortLimit, shortMemory = 100, 5 * time.Second // in the long run, 20 a second
)

// generationSize is how many tenants a generation of Tenants has.
const generationSize = 4096

// Tenants remembers how many effects each tenant has lately planned in this process. The zero
// value is ready for use. It is safe for concurrent use.
type Tenants struct {
	mu sync.Mutex
	// When the current generation is full, it replaces the previous one. That forgets the
	// tenants that have planned nothing meanwhile. The keys are hashes, as a name may be long.
	current, previous map[uint64]usage
}

// A usage has two counts of a tenant's effects, which fade with time.
type usage struct {
	long, short float64
	at          time.Time
}

// Next counts an effect of the tenant, and returns its head start: Long, Short or 0.
func (t *Tenants) Next(tenant string) time.Duration {
	hash := fnv.New64a()
	hash.Write([]byte(tenant))

	switch u := t.count(hash.Sum64()); {
	case u.long <= longLimit:
		return Long
	case u.short <= shortLimit:
		return Short
	}
	return 0
}

func (t *Tenants) count(tenant uint64) usage {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.current == nil || len(t.current) >= generationSize {
		t.previous = t.current
		t.current = map[uint64]usage{}
	}
	u, known := t.current[tenant]
	if !known {
		u = t.previous[tenant]
	}

	now := time.Now()
	since := now.Sub(u.at).Seconds()
	u.long = 1 + u.long*math.Exp(-since/longMemory.Seconds())
	u.short = 1 + u.short*math.Exp(-since/shortMemory.Seconds())
	u.at = now

	t.current[tenant] = u
	return u
}
