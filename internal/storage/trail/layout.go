package trail

import (
	"context"
	"strings"
	"unicode/utf8"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// Claims have no index by bare ID. But keys with the same scope and source stand together
// in the primary key, so one query can jump over all of them. With the scopes and sources,
// the keys that an ID can have are known.
//
// Keys without a source can't be jumped over, because a source can stand between any two
// of them. A walk reads some, then skips the rest, and is incomplete.

const (
	// MaxJumps bounds the queries for one consumer. Consumers that are walked together
	// share them, but each gets ownJumps.
	MaxJumps = 200
	ownJumps = 10
	// jumpPage is how many keys a jump reads. They cost no more than one.
	jumpPage = 8
	// MaxBare is how many keys without a source are read before the others are skipped.
	MaxBare = 1000
)

// A Prefix is the part of a key before the ID.
type Prefix struct{ Scope, Source string }

// Key returns the key of an ID.
func (p Prefix) Key(id string) string { return messageids.Key(p.Scope, p.Source, id) }

// IsHash reports whether a key is a hash: of a long identity, or of a place in the broker.
func IsHash(key string) bool {
	return strings.HasPrefix(key, messageids.HashPrefix) && !strings.ContainsAny(key, " |")
}

// Storable reports whether s can be a part of a key. PostgreSQL refuses other text even in
// a query.
func Storable(s string) bool { return s != "" && utf8.ValidString(s) && !strings.Contains(s, "\x00") }

// A Layout says how the keys of one consumer are made.
type Layout struct {
	Prefixes []Prefix
	Complete bool // no claim has another prefix, except in a hash
	Hashed   bool // long identities were seen, whose prefixes are unknown
}

// Layouts jumps through the claims of consumers, and returns their layouts in the same order.
func Layouts(ctx context.Context, r Reader, consumers ...string) ([]Layout, error) {
	walks := make([]walk, len(consumers))
	for round, jumps := 0, 0; round < MaxJumps; round++ {
		for i := range walks {
			w := &walks[i]
			if w.ended || (round >= ownJumps && jumps >= MaxJumps) {
				continue
			}
			limit := w.limit()
			keys, err := r.Keys(ctx, consumers[i], w.from, limit)
			if err != nil {
				return nil, err
			}
			w.advance(keys, limit)
			jumps++
		}
	}
	layouts := make([]Layout, len(walks))
	for i, w := range walks {
		layouts[i] = w.Layout
	}
	return layouts, nil
}

// A walk goes through the keys of one consumer.
type walk struct {
	Layout
	seen    map[Prefix]bool
	from    string // where the next jump lands
	ended   bool
	bare    int // keys without a source so far
	inRow   int // of these, the last ones in a row
	skipped bool
	keep    int // see skip
}

// limit returns how many keys the next jump reads. It grows in a row of keys without a source.
func (w *walk) limit() int {
	if w.bare >= MaxBare {
		return jumpPage
	}
	return min(max(jumpPage*w.inRow, jumpPage), MaxBare)
}

// advance takes in the keys that a jump has read, and decides where the next one lands.
func (w *walk) advance(keys []string, limit int) {
	for _, key := range keys {
		w.note(key)
	}
	if len(keys) < limit {
		w.ended = true
		w.Complete = !w.skipped
		return
	}
	last := keys[len(keys)-1]
	w.from = last + "\x01" // no key has a NUL
	switch {
	case w.inRow == 0:
		w.from = last[:strings.IndexByte(last, ' ')] + "!" // '!' follows the space
	case w.bare >= MaxBare:
		w.from = max(w.from, w.skip(keys[0], last))
	}
}

func (w *walk) note(key string) {
	if strings.Contains(key, " ") {
		w.inRow = 0
	} else {
		w.bare = w.bare + 1
		w.inRow = w.inRow + 1
	}
	if IsHash(key) {
		w.Hashed = w.Hashed || strings.Count(key, ":") == 1 // the hash of a place has a second one
		return
	}
	scope, source, _ := yekbar.SplitIdentity(key)
	if p := (Prefix{scope, source}); !w.seen[p] {
		if w.seen == nil {
			w.seen = map[Prefix]bool{}
		}
		w.seen[p], w.Prefixes = true, append(w.Prefixes, p)
	}
}

// skip returns where to go on after a page of keys without a source. In a scope, that is
// the next scope. Otherwise it skips the keys that begin like those of the page, and compares
// fewer bytes each time. So it still finds the source "orders" behind "order-999999".
func (w *walk) skip(first, last string) string {
	if !w.skipped {
		for w.keep < min(len(first), len(last)) && first[w.keep] == last[w.keep] {
			w.keep++
		}
		w.skipped = true
	}
	if i := strings.IndexByte(last, '|'); i >= 0 {
		return last[:i] + "}" // '}' follows '|'
	}
	n := min(max(w.keep, 1), len(last))
	w.keep = n - 1
	for n < len(last) && !utf8.RuneStart(last[n]) {
		n++
	}
	return last[:n] + "\x7f"
}
