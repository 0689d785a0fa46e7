package console

import (
	"fmt"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/store/memstore"
)

func newLinkedLab(t *testing.T) *lab {
	l := newLab(t, Config{})
	l.store = memtest.NewWith(memstore.Config{Links: true})
	l.serve(l.store, Config{ReadTimeout: time.Minute})
	return l
}

func (l *lab) deadWithKeys(id string) {
	l.Helper()
	l.hold(yekbar.HeldMessage{
		Consumer: "inventory", MessageID: id, State: yekbar.StateDead, Reason: yekbar.ReasonAttempts,
		Message: yekbar.Message{OrderingKey: "session-7", Subject: "ann"},
	})
}

func TestASearchBySubjectNeedsTheRightToSeeData(t *testing.T) {
	l := newLinkedLab(t)
	l.deadWithKeys("order-1")

	l.user = reader
	l.get("message?id=ann").says("Messages of the key ann", "order-1")

	// The viewer must not get the reader's result either.
	l.user = viewer
	l.get("message?id=ann").says("Not found", "if you may see data").lacks("order-1")
	l.get("message?id=ann&search=all").says("Not found").lacks("order-1")
	l.get("message?id=session-7").says("Messages of the key session-7", "order-1").lacks("more messages")
}

func TestTheSearchSaysThatAKeyHasMoreMessages(t *testing.T) {
	l := newLinkedLab(t)
	for n := range 51 {
		l.deadWithKeys(fmt.Sprintf("order-%02d", n))
	}
	l.get("message?id=session-7").says("This key has more messages than these 50", "order-50").lacks("order-00")
}

func TestAnIDThatIsAlsoAKeyShowsItsOwnMessage(t *testing.T) {
	l := newLinkedLab(t)
	l.deadWithKeys("order-1")
	l.park("session-7", "no tariff")
	l.get("message?id=session-7").says("inventory will try it again", "order-1")
}
