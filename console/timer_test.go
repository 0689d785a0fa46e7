package console

import (
	"testing"

	"github.com/yekbar-go/yekbar"
)

func TestAWaitingTimerIsShownAsSuch(t *testing.T) {
	l := newLab(t, Config{})
	l.hold(yekbar.HeldMessage{Consumer: "idle", MessageID: "s1", State: yekbar.StateParked, Reason: yekbar.ReasonTimer})

	l.get("").says("timers")
	l.get("failures?state=parked&consumer=idle").says("A transaction has set this timer")
	l.get("message?id=s1&consumer=idle").says("It has not fired yet", "It is due at").lacks("try it again")
}
