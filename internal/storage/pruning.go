package storage

import "time"

// The rules of the watermark, up to which claims may be deleted. All stores follow them.
// Package internal/records/prune has all reasons why pruning is safe.
const (
	// publicationTime is how long a watermark is published before claims are
	// deleted by it. Within that time every worker reads it.
	publicationTime = time.Minute
	// maxGap is how much time between two calls counts. After a longer time the
	// consumer was down.
	maxGap = 10 * time.Minute
	// maxPace is how fast the watermark may move, compared with the clock. A slow
	// pace gives a person time to notice a wrong retention before the claims are gone.
	maxPace = 2
)

// A Pruning is the state of a consumer's watermark, from its row in the table
// consumers. All times are by the database's clock. The zero time is NULL.
type Pruning struct {
	FirstSeen time.Time // when the consumer was first seen
	Watermark time.Time // claims up to this time may be deleted
	CalledAt  time.Time // the last call of the store's method Watermark

	// Published is the latest published watermark, and PublishedAt says since
	// when. After a minute, claims up to Published may be deleted, and Prunable
	// becomes the same.
	Published, PublishedAt, Prunable time.Time
}

// Advance returns p after a call of the store's method Watermark.
func (p Pruning) Advance(now time.Time, retention time.Duration) Pruning {
	last := p.CalledAt
	if last.IsZero() || last.After(now) {
		last = now
	}
	p.CalledAt = now
	base := p.Watermark
	if base.IsZero() {
		base = p.FirstSeen // there are no older claims
	}
	step := maxPace * min(now.Sub(last), maxGap)
	if to := earlier(now.Add(-retention), base.Add(step)); retention >= 0 && to.After(base) {
		p.Watermark = to
	}
	p.Prunable = p.Limit(now)
	if publishedLongEnough(p.PublishedAt, now) && p.Watermark.After(p.Published) {
		p.Published = p.Watermark
		p.PublishedAt = now
	}
	return p
}

// Limit returns up to which time claims may be deleted now. The zero time means
// that none may be.
func (p Pruning) Limit(now time.Time) time.Time {
	if !p.PublishedAt.IsZero() && publishedLongEnough(p.PublishedAt, now) {
		return p.Published
	}
	return p.Prunable
}

// Merge returns p after the claims of another consumer were moved to this one,
// because it was renamed.
func (p Pruning) Merge(other Pruning) Pruning {
	if !other.FirstSeen.IsZero() && (p.FirstSeen.IsZero() || other.FirstSeen.Before(p.FirstSeen)) {
		p.FirstSeen = other.FirstSeen
	}
	if other.Watermark.After(p.Watermark) {
		p.Watermark = other.Watermark
	}
	if other.CalledAt.After(p.CalledAt) {
		p.CalledAt = other.CalledAt
	}
	return p
}

// publishedLongEnough is also true if nothing was published.
func publishedLongEnough(publishedAt, now time.Time) bool {
	return publishedAt.IsZero() || !now.Before(publishedAt.Add(publicationTime))
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
