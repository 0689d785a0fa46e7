package adapter

import (
	"cmp"
	"fmt"
	"strings"
	"sync"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/text/offsets"
)

const (
	backlogMark   = "; waiting "
	backlogFormat = "%q %q %q %q"
)

// A Backlog remembers messages that were waiting in one partition. If their topic or stream is
// deleted, nothing else shows that they are lost. It outlasts the process in the bookmark of
// [broker.LossWatch]. The zero value is ready, and safe for concurrent use.
type Backlog struct {
	mu      sync.Mutex
	noted   bool // Note was called before
	waiting broker.Loss
}

// Note replaces the range of waiting messages; the zero Loss means none. The first call notes
// none, because a worker that starts may finish them before it stores any position.
func (b *Backlog) Note(waiting broker.Loss) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if !b.noted {
		waiting = broker.Loss{}
	}
	b.noted = true
	b.waiting = waiting
}

// Reached forgets the messages before a position. It ignores positions in other partitions or logs.
func (b *Backlog) Reached(partition, log, position string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.waiting.Partition != partition || b.waiting.Log != log {
		return
	}

	switch {
	case offsets.Compare(position, b.waiting.To) >= 0:
		b.waiting = broker.Loss{}
	case offsets.Compare(position, b.waiting.From) > 0:
		b.waiting.From = position
	}
}

// Bookmark returns a text for the end of the source's bookmark, or "" if no message waits.
func (b *Backlog) Bookmark() string {
	b.mu.Lock()
	defer b.mu.Unlock()

	waiting := b.waiting
	if waiting.Partition == "" {
		return ""
	}
	return backlogMark + fmt.Sprintf(backlogFormat, waiting.Partition, waiting.Log, waiting.From, waiting.To)
}

// Load reads the stored bookmark, and forgets the messages before the stored position. logOf
// returns the log for which a partition's stored position is valid.
func (b *Backlog) Load(watch broker.LossWatch, logOf func(partition string) string) {
	var waiting broker.Loss
	_, text, _ := strings.Cut(watch.Bookmark, backlogMark)
	_, err := fmt.Sscanf(text, backlogFormat, &waiting.Partition, &waiting.Log, &waiting.From, &waiting.To)
	if err != nil {
		return // the bookmark names no backlog
	}

	// Without a position in the same log, nothing tells which of these messages still wait.
	position := watch.Positions[waiting.Partition]
	if position == "" || logOf(waiting.Partition) != waiting.Log {
		return
	}

	b.mu.Lock()
	b.waiting = waiting
	b.mu.Unlock()

	b.Reached(waiting.Partition, waiting.Log, position)
}

// LoseIf adds the waiting messages to losses, if isGone says that their log no longer exists.
func (b *Backlog) LoseIf(isGone func(waiting broker.Loss) bool, losses *Losses) {
	b.mu.Lock()
	defer b.mu.Unlock()

	waiting := b.waiting
	if waiting.Partition == "" || !isGone(waiting) {
		return
	}

	// The loss has no end, because more messages may have arrived unseen. So it needs a Log, or
	// it would cover the loss of the next deletion.
	losses.Add(broker.Loss{
		Partition: waiting.Partition,
		Log:       cmp.Or(waiting.Log, waiting.To),
		From:      waiting.From,
		Cause:     "they were waiting when a worker last looked, and then their whole topic or stream was deleted or replaced. Any that were handled in its last seconds are not lost",
	})
	b.waiting = broker.Loss{}
}
