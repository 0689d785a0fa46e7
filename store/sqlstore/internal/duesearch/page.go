package duesearch

import (
	"cmp"
	"slices"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A Request asks the database for a Page, and to lease its first free messages.
type Request struct {
	After   time.Time // the page has messages that became due after this; zero: the oldest
	Windows []Window  // and those of these earlier times
	Rows    int       // at most this many
	Keys    []string  // the hashes of the watched keys
	Limit   int       // how many messages to lease
}

// A Window has the due times after From, up to and including To. It may be empty.
type Window struct{ From, To time.Time }

// A Page answers a Request. Its lists are sorted by due time and position.
type Page struct {
	Now   time.Time // by the database's clock; zero if there are no rows
	Heads []Row     // the first message of each watched key that has one
	Rows  []Row
}

// Sort sorts both lists.
func (p *Page) Sort() {
	slices.SortFunc(p.Heads, LongestDueFirst)
	slices.SortFunc(p.Rows, LongestDueFirst)
}

// A Row is a held message in a Page.
type Row struct {
	Position int64
	Due      time.Time // before the lease; zero for a dead message
	Key      string    // the hash; "" if the message keeps no order
	// Free says that it may be leased. A head is free only if the search has passed its due time,
	// because the pages have the others.
	Free  bool
	Taken *yekbar.HeldMessage // nil unless it was leased
}

// LongestDueFirst compares rows by due time, and then by position.
func LongestDueFirst(a, b Row) int {
	return cmp.Or(a.Due.Compare(b.Due), cmp.Compare(a.Position, b.Position))
}
