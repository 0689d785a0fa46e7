package sqlbroker

import (
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar/internal/sql/sqlconn"
	"github.com/yekbar-go/yekbar/internal/sql/sqlsession"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
)

// maxQueueName is how many bytes the column for the queue's name holds in every
// database.
const maxQueueName = 255

// Config says where the tables are; the zero value is ready for use.
type Config struct {
	// Schema is the schema of the tables on PostgreSQL; default "yekbar".
	Schema string
	// Prefix begins the names of the tables on other databases; default "yekbar_".
	Prefix string
}

// A Broker has the queues of one database. It is safe for concurrent use. Close the
// *sql.DB yourself, after sources and publishers.
type Broker struct {
	db        *sql.DB
	dialect   schema.Dialect
	names     schema.Names
	table     string        // the quoted name of the table for messages
	writeLock chan struct{} // SQLite: has a value while one of this Broker's goroutines writes
	isDurable atomic.Bool   // MariaDB or MySQL has passed checkDurable

	// The results of learnSessions.
	knowsSessions atomic.Bool
	isVitess      atomic.Bool
	sessions      sqlsession.Pool

	mu      sync.Mutex
	sources map[*Source]struct{}
}

// New returns the queues of a database. It doesn't connect.
func New(db *sql.DB, d schema.Dialect, c Config) (*Broker, error) {
	names := schema.Names{Schema: c.Schema, Prefix: c.Prefix}
	err := names.Validate(d)
	if db == nil {
		err = errors.Join(err, errors.New("yekbar/broker/sqlbroker: the *sql.DB is nil"))
	}
	if err != nil {
		return nil, err
	}

	if guard, ok := db.Driver().(sqlconn.Guard); ok && d != schema.SQLite {
		guard.OverNetwork()
	}
	return &Broker{
		db:        db,
		dialect:   d,
		names:     names,
		table:     names.Table(d, schema.QueueMessages),
		writeLock: make(chan struct{}, 1),
		sources:   map[*Source]struct{}{},
	}, nil
}

// Nudge makes the sources of this Broker look at these queues at once. Call it
// after the COMMIT of messages that PublishTx added.
func (b *Broker) Nudge(queues ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for s := range b.sources {
		for _, q := range queues {
			if s.config.Queue == q {
				s.nudge()
			}
		}
	}
}

func (b *Broker) addSource(s *Source) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sources[s] = struct{}{}
}

func (b *Broker) removeSource(s *Source) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.sources, s)
}

// queueProblem returns an error if a name can't be used for a queue.
func queueProblem(queue string) error {
	switch {
	case queue == "":
		return errors.New("the name of the queue is empty")
	case len(queue) > maxQueueName:
		return fmt.Errorf("the name of the queue has %d bytes, and at most %d are permitted", len(queue), maxQueueName)
	case sqlvalue.EncodeText(queue) != queue:
		return fmt.Errorf("the name of the queue, %.40q, begins with \"base64:\", has a NUL character, or is not UTF-8", queue)
	}
	return nil
}
