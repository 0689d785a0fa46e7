package membroker

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/records/deepcopy"
)

const defaultMaxSize = 1 << 20

// A Broker holds topics in memory. It is safe for concurrent use.
type Broker struct {
	config Config
	id     string // differs from that of any other broker, also in another process
	number int64  // 1 for the first broker of the process

	mu      sync.Mutex
	topics  map[string]*topic
	random  *rand.Rand
	changed chan struct{} // closed and replaced when there may be a message to deliver
	faults  faults
}

// made counts the brokers of the process.
var made atomic.Int64

// New returns an empty broker.
func New(c Config) *Broker {
	c.Topics = slices.Clone(c.Topics)
	c.MaxSize = cmp.Or(c.MaxSize, defaultMaxSize)
	return &Broker{
		config:  c,
		id:      strconv.FormatUint(rand.Uint64(), 16),
		number:  made.Add(1),
		topics:  map[string]*topic{},
		random:  rand.New(rand.NewPCG(c.Seed, 0)),
		changed: make(chan struct{}),
	}
}

// Messages returns all messages that were published to a topic, in order.
func (b *Broker) Messages(name string) []*yekbar.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	var ms []*yekbar.Message
	for _, e := range b.topic(name).all {
		if e.message != nil {
			m := deepcopy.Message(*e.message)
			ms = append(ms, &m)
		}
	}
	return ms
}

// Counts has the numbers of a topic's messages by state.
type Counts struct {
	Waiting    int // not delivered yet, or given back
	Held       int // delivered and not settled
	MostHeld   int // the largest value that Held ever had
	Acked      int // acknowledged, and never delivered again
	Exhausted  int // dropped after Capabilities.MaxAttempts deliveries, or lost by Trim
	Deliveries int // of all messages together
}

// Counts returns the counts of a topic.
func (b *Broker) Counts(name string) Counts {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := b.topic(name)
	c := t.counts
	for _, e := range t.all {
		switch e.state {
		case waiting:
			c.Waiting++
		case acked:
			c.Acked++
		case exhausted:
			c.Exhausted++
		}
	}
	return c
}

// topic returns a topic, which it creates if necessary. The caller holds b.mu.
func (b *Broker) topic(name string) *topic {
	t := b.topics[name]
	if t == nil {
		t = &topic{name: name}
		b.topics[name] = t
	}
	return t
}

func (b *Broker) exists(name string) bool {
	return len(b.config.Topics) == 0 || slices.Contains(b.config.Topics, name)
}

// wake lets every waiting Receive look for messages again. The caller holds b.mu.
func (b *Broker) wake() {
	close(b.changed)
	b.changed = make(chan struct{})
}

func outageError() error {
	return fmt.Errorf("%w: SetOutage has switched membroker off", broker.ErrOutage)
}
