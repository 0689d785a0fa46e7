package outbox

import (
	"sync"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/run/messageids"
)

// maxBorrowed is how many IDs are remembered before the memory starts again.
const maxBorrowed = 10_000

// borrowedIDs has the latest IDs that handlers of this process have built from the transport's ID
// of their message. Published rows are deleted, so the database can't tell that an ID is used twice.
type borrowedIDs struct {
	mu     sync.Mutex
	causes map[sentAs]string // the identity of the handler's message
}

type sentAs struct{ consumer, topic, source, id string }

// check warns if the handler has given the ID of m to the output of another message.
func (b *borrowedIDs) check(handler ids, m *yekbar.Message) {
	cause := handler.cause
	if handler.memory == nil || !messageids.IsBorrowed(m.ID, cause.Message.ID) {
		return
	}

	other := b.swap(sentAs{cause.Consumer, m.Topic, m.Source, m.ID}, cause.MessageID)
	if other != "" && other != cause.MessageID {
		handler.memory.Warner.Warn(messageids.SharedOutboxID, "message", cause.MessageID, "other_message", other, "topic", m.Topic)
	}
}

func (b *borrowedIDs) swap(sent sentAs, cause string) (previous string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	previous = b.causes[sent]
	if b.causes == nil || len(b.causes) >= maxBorrowed {
		b.causes = map[sentAs]string{}
	}
	b.causes[sent] = cause
	return previous
}
