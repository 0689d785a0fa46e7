package mqtt_test

import (
	"errors"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func newGroup(t *testing.T, server string) *fleet {
	f := newFleet(t, server)
	f.options = "&group=inventory"
	return f
}

// Mosquitto saves the sessions, but not their shared subscriptions.
func TestAForgottenSharedSubscriptionIsALoss(t *testing.T) {
	t.Parallel()
	server := servers.StartMosquitto(t, servers.Options{})
	running, stopped := newGroup(t, server.URL()), newGroup(t, server.URL())
	running.start(1)
	stopped.start(1).stop()
	stopped.start(1).stop()
	stopped.wantLosses()

	must.Succeed(t, server.Restart())
	stopped.start(1)
	for _, f := range []*fleet{running, stopped} {
		f.wantLosses("had forgotten its shared subscription")
		await.True(t, waitLimit, "the member has subscribed again", func() bool {
			err := publisher(t, f.server).Publish(withTimeout(t), []*yekbar.Message{{ID: "m", Topic: f.topic}})
			return !errors.Is(err, broker.ErrUnroutable)
		})
	}
}

func TestAMemberLeavesIfAnotherOneStays(t *testing.T) {
	t.Parallel()
	f := newGroup(t, servers.Mosquitto(t))
	f.start(1)

	// When the second member stops, most of its share still waits at the server.
	release := make(chan struct{})
	f.before = func(*yekbar.Message) { <-release }
	f.options += "&receive_maximum=4"
	second := f.start(2)
	f.send(200)
	second.askToStop()
	close(release)
	second.stop()

	f.send(50)
	f.wantEachOnce()

	// It may return, with or without its session.
	f.start(2).stop()
	f.removeSession(2)
	f.start(2)
	f.wantHealthy(2)
}

func TestMembersThatStopTogetherDontAllLeave(t *testing.T) {
	t.Parallel()
	f := newGroup(t, servers.Mosquitto(t))
	for range 5 {
		first, second := f.start(1), f.start(2)
		f.wantEachOnce()
		first.askToStop()
		second.stop()
		first.stop()
		f.send(10) // this fails if nobody subscribes
	}
	f.wantLosses()
}
