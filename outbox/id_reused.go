package outbox

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"

	"github.com/yekbar-go/yekbar"
)

// This file refuses two different messages that one transaction adds under one ID. The receiver
// would apply only one of them.

// An addedAs names a message of a transaction. The messages of a batch share a transaction only by
// chance, so each of them has its own names.
type addedAs struct{ cause, topic, source, id string }

// additions has the content of each message that one transaction has added.
type additions struct {
	mu       sync.Mutex
	contents map[addedAs]uint64
}

// check returns the contents of the messages of one call, for note. It fails if the call or an
// earlier call has given one of their IDs to another message.
func (a *additions) check(call ids, ms []*yekbar.Message) (map[addedAs]uint64, error) {
	contents := make(map[addedAs]uint64, len(ms))
	for i, m := range ms {
		name := addedAs{call.cause.MessageID, m.Topic, m.Source, m.ID}
		content := contentOf(m)

		other, inThisCall := contents[name]
		reused := inThisCall && other != content
		if !inThisCall && a.differs(name, content) {
			// A rollback to a savepoint may have removed the other message. Only the database knows.
			stored, err := call.session.FindAdded(call.ctx, m)
			if err != nil {
				return nil, err
			}
			reused = slices.ContainsFunc(stored, func(s *yekbar.Message) bool { return contentOf(s) != content })
		}

		if reused {
			return nil, yekbar.Permanent(fmt.Errorf("yekbar/outbox: message %d of %d: this transaction has already added another message with the ID %q to the topic %q, "+
				"and the receiver would apply only one of them: give each message its own ID, such as the request's ID and a suffix", i+1, len(ms), m.ID, m.Topic))
		}
		contents[name] = content
	}
	return contents, nil
}

// differs reports whether the transaction has added another content under a name.
func (a *additions) differs(name addedAs, content uint64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	other, ok := a.contents[name]
	return ok && other != content
}

// note remembers the messages of a call that has succeeded.
func (a *additions) note(contents map[addedAs]uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.contents == nil {
		a.contents = contents
		return
	}
	maps.Copy(a.contents, contents)
}

var contentSeed = maphash.MakeSeed()

// contentOf returns a hash of the fields that make m another message. Headers and the time don't
// count. The hash is valid only in this process.
func contentOf(m *yekbar.Message) uint64 {
	type content struct {
		kind, subject, orderingKey string
		payload                    uint64
	}
	return maphash.Comparable(contentSeed, content{m.Type, m.Subject, m.OrderingKey, maphash.Bytes(contentSeed, m.Payload)})
}
