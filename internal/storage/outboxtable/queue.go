package outboxtable

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/yekbar-go/yekbar"
)

// A State says what becomes of a row.
type State string

const (
	Waiting State = "waiting" // it will be published, now or later
	Sent    State = "sent"    // the broker has confirmed it; it is kept for RelayConfig.Keep
	Dead    State = "dead"    // the relay has given it up; a person decides
)

// Scheduled is a State only for a [Filter]. It selects those Waiting rows that [Stats] counts as
// Scheduled. The rows themselves have the State Waiting.
const Scheduled State = "scheduled"

// A Queue is what a relay needs from a store: the table of messages, and the
// leases of lanes. It is safe for concurrent use.
//
// No call leaves a transaction or a lock open, and none depends on the database
// session. So a pooler in transaction mode may be in between. All times are by
// the database's clock.
type Queue interface {
	// Lease renews the lanes that relay has, and gives back those in release. Then
	// it leases free and expired lanes to relay, up to its fair share. The share
	// is that among all relays that have called Lease within their d. Lease
	// returns all lanes that relay has now. Their lease ends d after the call
	// began.
	Lease(ctx context.Context, relay string, release []int, d time.Duration) (Leases, error)
	// Leave gives back all lanes of relay.
	Leave(ctx context.Context, relay string) error
	// Wake releases rows whose time has come: scheduled rows, and rows of held
	// keys. Of a key whose next attempt is due it releases the first row only. Of
	// a key whose first row was sent it releases the others. It releases some
	// thousand rows at most, and returns which.
	//
	// It releases a key only while the lease of its lane lasts, because the next relay
	// would not learn of it. A lane with Token 0 is not checked. Without lanes it
	// releases nothing, and only sets Woken.FreeLanes.
	Wake(ctx context.Context, lanes []Lane) (Woken, error)
	// Next lists rows to publish, without their content. They are those of the
	// lanes after a position, in the order of their positions. Next examines at
	// most limit rows. It leaves out rows whose key is held.
	Next(ctx context.Context, lanes []Lane, after int64, limit int) (Page, error)
	// NextOf is Next for the rows of one ordering key. It examines no others.
	NextOf(ctx context.Context, lane Lane, key string, after int64, limit int) (Page, error)
	// Read adds the content to listed rows. It returns those that are still to be
	// published, in the order of their positions.
	Read(ctx context.Context, listed []*Row) ([]*Row, error)
	// Settle records the results of rows: of all, or after an error of none.
	//
	// That a row was sent is always recorded, if position and message ID match.
	// Anything else is recorded only if the lease of the row's lane is valid.
	// Settle returns how many results were not recorded, because the lease had
	// ended or the row was gone. If keep is set, sent rows stay until Clean
	// deletes them.
	Settle(ctx context.Context, settled []Settled, keep bool) (lost int, err error)
	// Clean deletes rows that were sent longer than keep ago, at most limit.
	Clean(ctx context.Context, keep time.Duration, limit int) (deleted int, more bool, err error)
	// Stats counts the backlog.
	Stats(ctx context.Context) (Stats, error)

	// LastPosition returns the highest position in the table. 0: it is empty.
	LastPosition(ctx context.Context) (int64, error)
	// NextComplete is Next for the rows up to the position last. It does not set
	// Before. It reads the content of small rows, too, and sets their Complete.
	//
	// Next is slow because it searches the previous row of each key, for Row.Before. By
	// that a relay notices rows that were committed while it was reading the table. Rows
	// that had their positions before the relay began at position 0 need no search. If
	// the messages of another transaction must come first, that one had committed by
	// then, and the relay reads its rows first.
	NextComplete(ctx context.Context, lanes []Lane, after, last int64, limit int) (Page, error)

	operations
}

// operations is what people do with single rows. Each change is written to the audit log in the same
// transaction. It fails with yekbar.ErrChanged unless version is empty, or the row's Version.
type operations interface {
	// Rows lists rows, oldest first.
	Rows(ctx context.Context, f Filter) iter.Seq2[*Row, error]
	// Retry makes a dead or waiting row due at once, and sets its attempts to 0.
	// If its key was held, the key goes on, up to the next dead row that holds it.
	// The error is ErrNoRow if the row was sent or does not exist.
	Retry(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error
	// Discard deletes a row that was not sent. Its key goes on as after Retry.
	// Restore can undo it. The error is ErrNoRow if the row was sent or does
	// not exist.
	Discard(ctx context.Context, position int64, version yekbar.Version, by yekbar.Actor) error
	// Restore adds the message with this ID that was discarded last, from its copy in the audit log. It is
	// published after the other messages of its key. The error is
	// yekbar.ErrNotDiscarded if there is none.
	Restore(ctx context.Context, messageID string, by yekbar.Actor) error

	// StatsUpTo is Stats with each count stopped at limit, which must be positive.
	// Oldest and Relays are exact.
	StatsUpTo(ctx context.Context, limit int) (Stats, error)
	// Heads is Rows without payloads and headers. The Size of its rows is
	// that of the payload alone.
	Heads(ctx context.Context, f Filter) iter.Seq2[*Row, error]
}

// A Listener is a Queue whose database tells a relay when other processes have
// added messages. Only pgxstore's is one.
type Listener interface {
	// Listen calls heard each time that a process announces added messages. It
	// needs a connection of its own, without a pooler in transaction mode in
	// between. It returns when ctx ends or the connection is lost.
	Listen(ctx context.Context, heard func()) error
}

// ErrNoRow means that a row does not exist, or was sent in the meantime.
var ErrNoRow = errors.New("yekbar/outbox: the row does not exist, or was sent in the meantime")

// A Lane is a leased part of the ordering keys.
type Lane struct {
	Number int
	// Token grows each time that another relay gets the lane. A relay whose token
	// is old has lost the lane.
	Token int64
}

// Leases are the lanes of a relay.
type Leases struct {
	Lanes []Lane
	Share int // how many lanes are this relay's fair share
	// Missing counts the lanes that no relay can lease, because their rows were deleted.
	Missing int
}

// A Page is a list of rows, from one part of the table. Position, Lane, Size and
// Before of its rows are set, and topic and ordering key of their messages.
type Page struct {
	Rows []*Row
	Last int64 // the highest position that was examined; if there was none, the one after which it began
	More bool  // there may be rows after Last
}

// Woken are the rows that Wake has released, with the same fields as in a Page.
type Woken struct {
	Rows []*Row // that were scheduled
	Keys []*Row // the first waiting row of each key that goes on
	// FreeLanes says that some lane of the outbox has no valid lease. The relay then calls
	// Lease at once.
	FreeLanes bool
}

// A Row is a message in the table.
type Row struct {
	Position int64
	Lane     Lane
	Size     int // of payload and headers in the table, in bytes
	Attempts int // that failed
	// Before is the position of the previous row of the same ordering key that
	// was waiting when this one was listed. 0: there was none.
	Before  int64
	Message yekbar.Message
	// Complete says that NextComplete has read the content, too: the row needs no
	// Read.
	Complete bool
	// Unreadable says why the message can't be decoded: something other than
	// AddOutbox has written the row. It is never published, and holds up no other
	// row.
	Unreadable error

	// Only Rows and Heads set these.

	State   State
	Errors  []string // one for each failed attempt, the newest last; a store may drop the oldest beyond 512 KiB
	Due     time.Time
	AddedAt time.Time
	SentAt  time.Time
	Held    bool // an earlier row of its key must be sent first
}

// Version returns the version of a listed row, for Retry and Discard. It changes when
// the row dies or is retried. A row's message never changes.
func (r *Row) Version() yekbar.Version { return yekbar.Version(r.State) }

// Settled is the result of publishing a row. Without Sent and Dead the row waits
// for its next attempt.
type Settled struct {
	*Row
	Sent bool
	Dead bool
	// Hold holds back the later rows of the ordering key until this one was sent.
	// With Dead, they wait until a person retries or discards it. Dead without
	// Hold lets a held key go on.
	Hold bool
	Next time.Duration // until the next attempt
	Err  string        // of the failed attempt; "": it does not count as one
}

// A Filter selects rows. The zero value selects all.
type Filter struct {
	Topic, OrderingKey string // "": any
	State              State
	After              int64 // the Position of the last row of the previous page
	Limit              int   // 0: no limit
}

// Stats describes the backlog.
type Stats struct {
	Waiting   int64 // rows that are due, including those of held keys
	Scheduled int64 // rows that are due later
	Retrying  int64 // those of the Scheduled rows that wait for another attempt after a failure
	Dead      int64
	HeldKeys  int64
	Oldest    time.Duration // age of the oldest row that is due; 0: there is none
	Relays    int           // that are running
}
