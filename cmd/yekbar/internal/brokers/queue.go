package brokers

import (
	"context"
	"database/sql"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/cmd/yekbar/internal/database"
	"github.com/yekbar-go/yekbar/store/schema"
)

// A Run describes a run of the demo that needs a Queue.
type Run struct {
	Name    string // unique; letters, digits and _
	Group   string // the consumer's name on the broker
	Workers int
	// Lease is after how long the messages of a killed worker are delivered again.
	Lease time.Duration
	// MaxSize is the maximum size of a message in bytes, for brokers where it
	// can be set.
	MaxSize int
	// Database is the demo's database. DB is a pool for it whose connections
	// are never cut.
	Database    *database.Database
	DatabaseURL string
	DB          *sql.DB
	Names       schema.Names
	// Leftover is after how long the broker deletes the queue itself, if the
	// demo was killed before it could do so. Not all brokers can.
	Leftover time.Duration
}

// A Queue is the stream, topic or queue that was made for one run of the demo:
// the shop publishes to it, and the workers read it.
type Queue struct {
	// Topic is the topic of the shop's messages.
	Topic     string
	Publisher broker.Publisher
	// PublisherURL is the URL with which another process can publish to Topic;
	// "": none can.
	PublisherURL string
	// Source returns the URL that worker number n opens; the first one is 1.
	// via has the addresses of the links to Targets, or is nil. link is the
	// address that the worker must connect to if the URL can't say that.
	Source func(n int, via []string) (rawURL, link string)

	// Targets are the servers' addresses, HOST:PORT, to which links can lead.
	// It is empty if the connections can't be redirected.
	Targets []string
	// InDatabase is set if the queue is a table in the demo's database. A cut
	// from the database then also cuts the workers from the queue.
	InDatabase bool
	// Subscribers is set if a message reaches only workers that are connected
	// when it is published. The shop then waits for them.
	Subscribers bool
	// Persists is set if Publish returns only after a worker has handled the
	// messages.
	Persists bool

	// Backlog asks the broker how many messages are left; nil if it doesn't know.
	Backlog func(ctx context.Context) (Backlog, error)

	// Suspect changes a message so that a worker records in the database that
	// it began with it. Nil if workers do that for every redelivered message
	// anyway.
	Suspect func(m *yekbar.Message)
	// Undecodable changes a message so that it can't be decoded. If that is not
	// possible, it is nil, and PublishUndecodable publishes such a message.
	Undecodable        func(m *yekbar.Message)
	PublishUndecodable func(ctx context.Context, text []byte) error

	// Remove deletes the queue from the broker. It can be called again after an
	// error. Nil if there is nothing to delete.
	Remove func(ctx context.Context) error
	// Close closes connections other than Publisher's; may be nil.
	Close func() error
}

// A Backlog tells how many messages the broker still has for the consumer.
type Backlog struct {
	Waiting    uint64 // not delivered yet
	Unsettled  uint64 // delivered, but not acknowledged
	Whole      bool   // Waiting and Unsettled are exact; otherwise messages may be missing
	Deliveries uint64 // all deliveries so far, including repeated ones; 0: not counted
}

// Empty reports whether no message is left, as far as the broker knows.
func (b Backlog) Empty() bool { return b.Waiting == 0 && b.Unsettled == 0 }

// makeUndecodable returns a function for Queue.Undecodable. contentType is the
// name of the broker's header. The message then claims to be a CloudEvent in
// JSON, but is broken.
func makeUndecodable(contentType string) func(*yekbar.Message) {
	return func(m *yekbar.Message) {
		m.Header = yekbar.Header{{Name: contentType, Value: []byte("application/cloudevents+json")}}
		m.Payload = append([]byte(`{"specversion":"1.0","source":`), m.Payload...)
	}
}
