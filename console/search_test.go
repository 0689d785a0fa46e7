package console

import (
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
)

func TestSpacesAroundAPastedTextAreLeftOut(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(2)
	l.undeliverable(yekbar.Message{ID: "letter", Topic: "mail", OrderingKey: "ann"}, "too large")
	l.get("message?id=order-1").submit("discard", "reason", "not needed")

	l.get("audit?consumer=&id=order-1+").says("not needed")
	l.get("audit?consumer=inventory&id=+order-1%09").says("not needed")
	l.get("outbox?topic=mail+&key=+ann").says("too large")
	l.get("failures?error=%22WX-0%22+").says("1 message of inventory")
}

func TestATextThatReallyHasASpaceIsFound(t *testing.T) {
	l := newLab(t, Config{})
	for id, word := range map[string]string{"order-1": "plain", "order-1 ": "spaced"} {
		m := yekbar.Message{ID: id}
		key, err := m.Identity()
		must.Succeed(l, err)
		l.hold(yekbar.HeldMessage{Consumer: "inventory", MessageID: key, Message: m, State: yekbar.StateDead, Reason: yekbar.ReasonAttempts, Errors: []string{word + " failure"}})
		l.get(href("message", "id", key, "consumer", "inventory")).submit("discard", "reason", word+" reason")
		l.undeliverable(yekbar.Message{ID: word, Topic: "mail", OrderingKey: id}, word+" letter")
	}

	l.get("audit?id=order-1+").says("spaced reason").lacks("plain")
	l.get("message?id=order-1+").says("spaced failure").lacks("plain")
	l.get("outbox?key=order-1+").says("spaced letter").lacks("plain")
}

func TestAnIDInAnotherCaseIsNotFound(t *testing.T) {
	l := newLab(t, Config{})
	l.manyDead(1)
	l.dead("AB-7", yekbar.ReasonAttempts, "no stock")
	l.get("message?id=order-0").submit("discard")

	const why = "Upper and lower case count as different"
	l.get("message?id=Order-0+").says("Not found", why, "Did you mean order-0?")
	l.get("message?id=ab-7").says("Not found", why, "Did you mean AB-7?")
	l.get("message?id=order-9").says("Not found", why).lacks("Did you mean")
	l.get("audit?id=ORDER-0").says("No entries", why)
}
