package worker_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/yekbar-go/yekbar"
)

func TestAKeyOrTypePastItsLimitMakesADeadLetter(t *testing.T) {
	longest := strings.Repeat("x", 64<<10)
	tooLong := longest + "x"
	bySender := func(id, kind, key string) *yekbar.Message {
		return &yekbar.Message{ID: id, Type: kind, OrderingKey: key, Payload: []byte("{}")}
	}

	for name, c := range map[string]struct {
		message func(id, kind, key string) *yekbar.Message
		config  yekbar.Config
	}{"from the transport": {message: bySender}, "from the payload": {described, fromPayload()}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, nil)
				publish(t, l.broker, c.message("1", "good", tooLong), c.message("2", "good", tooLong), c.message("3", tooLong, "a"), c.message("4", longest, longest))
				l.start(actsByType(), c.config, holdsKeys)
				runFor(time.Minute)

				if got := l.keyLog(longest); got != "4" {
					t.Errorf("the longest key has %q, want 4", got)
				}

				causes := map[string]string{"1": "ordering key has 65537 bytes", "2": "ordering key has 65537 bytes", "3": "type has 65537 bytes"}
				for h, err := range l.store.Held(t.Context(), yekbar.HeldFilter{State: yekbar.StateDead}) {
					if err != nil {
						t.Fatal(err)
					}
					m := h.Message
					if !strings.Contains(strings.Join(h.Errors, " "), causes[h.MessageID]) || len(m.OrderingKey)+len(m.Type) > len(longest) {
						t.Errorf("dead letter %s has the errors %.300q, and a key of %d bytes", h.MessageID, h.Errors, len(m.OrderingKey))
					}
					if kept := string(m.Payload) + m.Header.Get("yekbar-sent-key") + m.Header.Get("yekbar-sent-type"); !strings.Contains(kept, tooLong) {
						t.Errorf("dead letter %s has lost its long value", h.MessageID)
					}
					delete(causes, h.MessageID)
				}
				if len(causes) > 0 {
					t.Errorf("these are not dead: %v", causes)
				}
			})
		})
	}
}
