package redisbroker

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/yekbar-go/yekbar/broker/adapter"
)

const (
	defaultLease  = 30 * time.Second
	shortestLease = 100 * time.Millisecond
	defaultRemove = 10 * time.Minute
)

// SourceConfig configures a Source. Stream and Group are required.
type SourceConfig struct {
	// Stream is the stream's key, Group the name of its consumer group. All sources of one
	// group share its messages.
	Stream, Group string
	// Lease is how long a delivery may stay unsettled and not extended before another
	// source takes it; default 30 s, at least 100 ms. All sources of a group must have the
	// same Lease: one with a shorter one takes the deliveries of the others.
	Lease time.Duration
	// Start is the entry ID after which EnsureGroup has a new group start: "0" for the
	// whole stream (the default), or "$" for new entries only.
	Start string
	// Payload is the name of the field that has the payload; default "data". Other
	// producers may use another name.
	//
	// With "*", the payload is a JSON object of the entry's fields, sorted by name. Each
	// value is a string, so a number needs a tag such as `json:"units,string"`. These fields
	// stay headers instead: ce-…, yekbar-…, content-type, traceparent, tracestate and baggage.
	// An entry can't be decoded if a field is not UTF-8, or has two different values. If an
	// entry has a field named "*", that field is the payload.
	//
	// A replay doesn't decode an entry again. So if entries have died as undecodable before
	// you set Payload, read them again with yekbar rewind, and discard the dead letters.
	Payload string
	// ID is the name of a field that has the ID of entries without ce-id; default none.
	ID string
	// RemoveConsumers is after how long an idle consumer without pending entries is removed
	// from the group; default 10 min. Only consumers whose names Yekbar made are removed.
	RemoveConsumers time.Duration
	// Logger gets entries that were trimmed, and failures to remove consumers; default
	// slog.Default().
	Logger *slog.Logger
}

// Validate returns all problems of the configuration, joined.
func (c SourceConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("yekbar/broker/redisbroker: SourceConfig."+format, args...))
	}
	if c.Stream == "" {
		bad("Stream is empty: name the stream's key")
	}
	if c.Group == "" {
		bad("Group is empty: name the consumer group; the name must stay the same over restarts")
	}
	if c.Lease != 0 && c.Lease < shortestLease {
		bad("Lease is %v: use at least %v, or 0 for %v", c.Lease, shortestLease, defaultLease)
	}
	if c.RemoveConsumers < 0 {
		bad("RemoveConsumers is %v: it can't be negative; 0 means %v", c.RemoveConsumers, defaultRemove)
	}
	if _, err := parseID(c.Start); err != nil && c.Start != "" && c.Start != "$" {
		bad("Start is %q: use \"0\", \"$\" or an entry's id", c.Start)
	}
	return errors.Join(errs...)
}

func (c SourceConfig) withDefaults() SourceConfig {
	c.Lease = cmp.Or(c.Lease, defaultLease)
	c.Start = cmp.Or(c.Start, "0")
	c.Payload = cmp.Or(c.Payload, defaultPayload)
	c.RemoveConsumers = cmp.Or(c.RemoveConsumers, defaultRemove)
	c.Logger = adapter.Logger(c.Logger)
	return c
}

// PublisherConfig configures a Publisher. The zero value works.
type PublisherConfig struct {
	// Payload is the name of the field for the payload; default "data".
	//
	// With "*", each member of a JSON object becomes a field. Redis has only text, so 2 is
	// read as "2". Headers are fields too, so a source with "*" finds them in the object.
	// Any other payload goes into one field named "*", and so does an object with a member
	// that could be taken for a header.
	Payload string
	// MaxLen has each published message trim the stream to about this many entries (XADD
	// MAXLEN ~); default 0: never. Redis also trims entries that a group has not read or
	// not acknowledged, so leave ample room.
	MaxLen int64
	// CreateStreams creates a stream that does not exist. By default such a message fails
	// with broker.ErrUnroutable, because nobody would read it.
	CreateStreams bool
	// MaxSize is the largest payload in bytes; default: the server's limit
	// (proto-max-bulk-len), or Redis' default of 512 MB if the server does not tell it.
	MaxSize int
	// AllowVolatile accepts a server with neither a log (appendonly) nor a replica. By default
	// NewPublisher refuses it, because its crash loses messages that it has confirmed. A server that
	// refuses the command INFO is always accepted.
	AllowVolatile bool
}

// Validate returns all problems of the configuration, joined.
func (c PublisherConfig) Validate() error {
	var errs []error
	if c.MaxLen < 0 {
		errs = append(errs, fmt.Errorf("yekbar/broker/redisbroker: PublisherConfig.MaxLen is %d: it can't be negative; 0 means never trim", c.MaxLen))
	}
	if c.MaxSize < 0 {
		errs = append(errs, fmt.Errorf("yekbar/broker/redisbroker: PublisherConfig.MaxSize is %d: it can't be negative; 0 means the server's limit", c.MaxSize))
	}
	return errors.Join(errs...)
}
