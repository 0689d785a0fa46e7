package broker

import (
	"context"
	"time"
)

// A Loss is a range of messages that a broker no longer has, although a consumer needs them.
type Loss struct {
	// Partition is named as in [Positioner.Positions].
	Partition string `json:"partition"`
	// Log tells a topic or a stream from an earlier one with the same name. It may be "".
	Log string `json:"log,omitempty"`
	// From is the first position of the range, and To the one after its last. To is "" if the end
	// is unknown. Both are "" if the broker has no positions.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Cause says what has happened, such as "retention or a person has removed them".
	Cause string `json:"cause"`
	// Uncertain says that the range may have had no message that the consumer needs. Such a
	// loss raises no alarm.
	Uncertain bool `json:"uncertain,omitempty"`
}

// A LossWatch lets a Source report lost messages to its worker. Such a source has these optional
// methods. The worker calls WatchLosses before the first Receive, and then LossBookmark regularly:
//
//	WatchLosses(context.Context, broker.LossWatch) error
//	LossBookmark(context.Context) string
//
// A wrapper of a Source needs both, or the method Unwrap. Otherwise losses are only logged.
//
// A source that needs the bookmark for [Positioner.Acknowledged] gets it earlier through a third
// method:
//
//	LoadBookmark(bookmark string)
type LossWatch struct {
	// Keep stores losses in the database, and ignores those that it has already. It waits for a
	// database that is unavailable, and fails only if its context ends. The source calls it
	// before it moves on, so that the next process finds the same loss after a kill.
	Keep func(context.Context, []Loss) error
	// Bookmark is an earlier result of LossBookmark, of any worker of the consumer, or "". It is
	// a short text by which a source notices what has happened while no worker ran.
	Bookmark string
	// Positions are those in the database. They are set only with a Bookmark.
	Positions map[string]string
	// Change replaces the stored bookmark in one transaction, for sources whose processes each
	// keep a part of it. Such a source has no method LossBookmark. now is the database's time,
	// and change may be called more than once. A worker always sets it.
	Change func(ctx context.Context, change func(bookmark string, now time.Time) string) error
}
