package natsbroker

import (
	"testing"

	"github.com/nats-io/nats.go"
)

func TestLimitsBytes(t *testing.T) {
	for version, want := range map[string]bool{"": false, "2.9.25": false, "2.10.7": false, "2.10.17": true, "2.11.0-RC.1": true, "3.0.0": true} {
		if got := limitsBytes(version); got != want {
			t.Errorf("limitsBytes(%q) is %v", version, got)
		}
	}
}

func TestEndOfARequest(t *testing.T) {
	r := request{messages: 10, maxBytes: 100}
	r.noteMessage(100)
	if r.messages != 0 {
		t.Error("a request is open although it has got all of its bytes")
	}
	r = request{messages: 10, maxBytes: 100}
	r.noteEnd(nats.Header{headerMessagesLeft: {"9"}})
	if r.messages != 1 {
		t.Errorf("a status has overtaken one message, but %d are expected", r.messages)
	}
}
