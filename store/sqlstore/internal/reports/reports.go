// Package reports has the statements that show operators the state of a store: the consumers
// (status.go), their held and discarded messages (survey.go, tally.go, discarded.go), the story
// of one message (trail.go, links.go, keys.go), and the figures of workers (minutes.go).
//
// It changes no claim and no message. It only saves figures, and deletes old figures and links.
package reports

import "github.com/yekbar-go/yekbar/store/sqlstore/internal/query"

// A Reporter makes the reports of one store.
type Reporter struct {
	db     query.DB
	sql    query.Dialect
	shared *Shared
}

// New returns the Reporter for a store's tables.
func New(db query.DB, d query.Dialect, shared *Shared) Reporter { return Reporter{db, d, shared} }
