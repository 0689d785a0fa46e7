package prune

import "time"

// passesInRetention is how often a claim is read before it is deleted. Claims have no index by
// time, so each pass reads all of them. Such an index would cost 22 bytes a claim.
const passesInRetention = 30

// A Pass is a store's record of the latest walk through a consumer's claims. The zero value
// means that there was none.
type Pass struct {
	// Watermark is the one with which the pass began. A later one would not do: it didn't apply
	// to the claims that a long pass read first.
	Watermark  time.Time
	Unfinished bool
}

// Rests reports whether the next pass can wait. Claims from before limit may be deleted now.
func (p Pass) Rests(limit time.Time, retention time.Duration) bool {
	if p.Unfinished || p.Watermark.IsZero() {
		return false
	}
	return limit.Sub(p.Watermark) < restFor(retention)
}

// restFor returns how far the watermark moves from the beginning of one pass to that of the next.
func restFor(retention time.Duration) time.Duration { return retention / passesInRetention }
