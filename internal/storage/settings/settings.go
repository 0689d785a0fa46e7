// Package settings describes what the database remembers of a consumer from one start to
// the next: its configuration, an import, and a loss of claims. It is the column settings
// of the table consumers, as JSON. It contains no text from messages.
//
// The SQL function claim searches that JSON as text, so its names and its compact form must stay.
package settings

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/takeover"
)

// ReportedFor is how long a change or a loss is reported, and how long a confirmation waits
// for its deploy.
const ReportedFor = 7 * 24 * time.Hour

// Settings are those of one consumer. The zero value accepts any worker. Times are by the
// database's clock.
type Settings struct {
	Config // of the last start

	// Changed has the time of each risky change, by the name of its field in the user's Config.
	Changed map[string]time.Time `json:"changed,omitempty"`
	// ConfirmedAt is when a person allowed the next start that finds none of the earlier claims.
	ConfirmedAt time.Time `json:"confirmed_at,omitzero"`
	// SwitchedAt is when a worker last started with other claim keys than the worker before it.
	SwitchedAt time.Time `json:"switched_at,omitzero"`
	// Program is the main package of the last worker that has started.
	Program string `json:"program,omitempty"`
	// Import describes imported claims, until a message has agreed with them.
	Import Import `json:"import,omitzero"`
	// Takeover says where the consumer took its subscription over from another program.
	Takeover takeover.Record `json:"takeover,omitzero"`
	// SQLScope is set by the first claim from SQL, unless a worker came before it. It is NoScope,
	// OwnScope, or "empty" for an empty string, which fits both.
	SQLScope string `json:"sql_scope,omitempty"`

	// Queues are hashes of the source's QueueIDs. The consumer has read them since QueuesAt.
	Queues   []string  `json:"queues,omitempty"`
	QueuesAt time.Time `json:"queues_at,omitzero"`

	// Subjects are the patterns with which the source selects from its stream. Empty: unknown.
	Subjects []string `json:"subjects,omitempty"`

	// Routes says when an HTTP handler has last noted the use of each pattern of a route.
	Routes map[string]time.Time `json:"routes,omitempty"`

	// PushLimit is the delivery limit of a broker that goes on delivering in a pause, or 0.
	PushLimit int `json:"push_limit,omitempty"`

	// Wrapped says that the messages pass a user's wrapper of the source, which may change their IDs.
	Wrapped bool `json:"wrapped,omitempty"`

	// Bookmark is that of broker.LossWatch.
	Bookmark string `json:"bookmark,omitempty"`

	// LostAt is when a worker found that the database had lost claims.
	LostAt      time.Time `json:"lost_at,omitzero"`
	RecoveredAt time.Time `json:"recovered_at,omitzero"`

	// Gap has stopped a worker. It stays until a worker starts, or a person accepts or rewinds it.
	Gap Gap `json:"gap,omitzero"`
	// Accepted is the end of the last gap that a person has accepted.
	Accepted map[string]string `json:"accepted,omitempty"`
}

// OnlySQL reports whether the consumer claims from SQL, and no worker has stored its Config.
func (s *Settings) OnlySQL() bool { return s.SQLScope != "" && s.Scope == "" }

// PauseDanger returns the warning for the pause of a consumer with a PushLimit.
func PauseDanger(limit int) yekbar.Warning {
	return yekbar.Warning{
		Text: fmt.Sprintf("the broker goes on delivering while the consumer is paused, and gives a message up after %d deliveries", limit),
		Mend: "stop the deliveries at the broker, or remove its limit, before a pause. Afterwards, send the broker's dead letters again",
	}
}

// The kinds of yekbar.Config.Scope.
const (
	NoScope    = "none" // also ScopeGlobal, which makes the same keys
	TopicScope = "topic"
	OwnScope   = "own"
)

// Config is the part of a consumer's configuration that must not change unnoticed.
type Config struct {
	Scope     string        `json:"scope,omitempty"` // "": the whole Config is unknown
	OwnID     bool          `json:"own_id,omitempty"`
	Entity    bool          `json:"entity,omitempty"`
	Rate      bool          `json:"rate,omitempty"`
	Retention time.Duration `json:"retention,omitempty"` // may be yekbar.KeepForever

	// IDFrom is the text of yekbar.IDFunc.String, and ByOrigin tells ScopeOrigin from the other
	// kinds of OwnScope. Settings from before schema version 12 have neither.
	IDFrom   string `json:"id_from,omitempty"`
	ByOrigin bool   `json:"by_origin,omitempty"`
}

// Import says which kinds of claims were imported. None has a scope.
type Import struct {
	WithSource    bool `json:"with_source,omitempty"`
	WithoutSource bool `json:"without_source,omitempty"`
	// Mismatch says how a message disagreed with them, in a fixed sentence.
	Mismatch string `json:"mismatch,omitempty"`
}

// Parse reads the column. Damaged text counts as empty, so that it stops no worker.
func Parse(column string) (s Settings) {
	if json.Unmarshal([]byte(column), &s) != nil {
		return Settings{}
	}
	return s
}

// Apply returns the column after a change.
func Apply(column string, now time.Time, change ChangeFunc) (string, error) {
	s := Parse(column)
	change(&s, now.UTC())
	text, err := json.Marshal(s)
	return string(text), err
}

func recent(at, now time.Time) bool { return now.Sub(at) < ReportedFor }
