package mqtt_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// These tests have the manual's set-up: each replica has an ordinary subscription.

func TestReplicasLoseNothingInARestartOfTheServer(t *testing.T) {
	t.Parallel()
	server := servers.StartMosquitto(t, servers.Options{})
	f := newFleet(t, server.URL())
	first, second := f.start(1), f.start(2)
	f.send(50)
	f.wantEachOnce()
	first.stop()
	second.stop()

	must.Succeed(t, server.Restart())
	f.send(50)
	f.start(1) // the second one has stopped for good
	f.send(50)
	f.wantEachOnce()
	f.wantHealthy(1)
	f.wantHealthy(2)
}

func TestReplicasKeepTheOrderOfAKey(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	replicas := []*replica{f.start(1), f.start(2)}
	f.send(200)
	f.wantOrder()
	for _, r := range replicas {
		if warnings := r.Warnings(); len(warnings) > 0 {
			t.Errorf("a replica warns: %v", warnings)
		}
	}
}

func TestANewReplicaOvertakesNoEarlierMessage(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	release := make(chan struct{})
	f.before = func(*yekbar.Message) { <-release }
	f.start(1)
	f.send(5)

	f.before = func(*yekbar.Message) {}
	second := f.start(2)
	f.send(5)
	await.True(t, waitLimit, "the new replica has a message", func() bool { return second.Stats().Received > 0 })
	await.Within(500*time.Millisecond, func() bool { return len(f.calls()) > 0 })
	close(release)
	f.wantOrder()
}

func (f *fleet) wantOrder() {
	f.Helper()
	f.wantEachOnce()
	for i, id := range f.calls() {
		if id != fmt.Sprint("m-", i+1) {
			f.Fatalf("call %d is for %s", i+1, id)
		}
	}
}

// A rolling deploy may give the new process another client ID.
func TestAReplicaFinishesWhatItsSuccessorLacks(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	release := make(chan struct{})
	f.before = func(*yekbar.Message) { <-release }
	first := f.start(1)
	f.send(50)

	f.start(2)
	first.askToStop()
	close(release)
	first.stop()
	f.send(5)
	f.wantOrder()
	f.wantLosses()
}

func TestAReplicaThatReturnsWithoutItsSessionHasLostNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.start(1)
	f.start(2).stop()
	f.removeSession(2)
	f.send(10)
	f.start(2)
	f.wantEachOnce()
	f.wantHealthy(2)
}

func TestTheSessionsOfAllReplicasAreGone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	first, second := f.start(1), f.start(2)
	second.stop()
	first.stop()
	f.removeSession(1)
	f.removeSession(2)
	f.start(2)
	f.start(1)
	f.wantLosses("no longer had it")
}

// Mosquitto 2.0.11 lets no session expire that it has loaded from its file. The claims of the
// messages in such a session may be gone.
func TestAReplicaDropsCopiesThatShouldHaveExpired(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	first := f.start(1)
	f.start(2).stop()
	expiry := time.After(1500 * time.Millisecond)
	f.send(10)
	f.wantEachOnce()
	<-expiry
	first.stop()
	f.start(1)

	// The server keeps the session for 14 days, as the last connection has asked.
	f.options = "&session_expiry=1s"
	back := f.start(2)
	f.send(1)
	await.True(t, waitLimit, "the replica gets a message", func() bool { return back.Stats().Acked > 0 })
	f.wantEachOnce()
	if got := back.Stats().Received; got != 1 {
		t.Errorf("the replica has received %d messages, want only the new one", got)
	}
	f.wantLosses()
}

func TestTwoConsumersOfOneFilter(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	inventory := f.start(1)
	f.consumer = "mail"
	mail := f.start(2)
	f.send(5)
	await.True(t, waitLimit, "each consumer has all messages", func() bool { return len(f.calls()) == 10 })

	if warnings := slices.Concat(inventory.Warnings(), mail.Warnings()); len(warnings) > 0 {
		t.Errorf("a worker warns: %v", warnings)
	}
	f.wantHealthy(2)
	f.consumer = "inventory"
	f.wantHealthy(1)
}

func TestARenameIsRefusedInEachReplica(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.consumer = f.topic // a name that another test runs in this process would count as still in use
	first, second := f.start(1), f.start(2)
	f.send(5)
	f.wantEachOnce()
	first.stop()
	second.stop()

	f.consumer = "stock"
	for _, number := range []int{1, 2} {
		if _, err := f.tryToStart(number); !strings.Contains(fmt.Sprint(err), "seems to replace") {
			t.Errorf("the start of replica %d returned %v, want a refusal", number, err)
		}
	}
}

func TestARollingDeployLeavesOutTheGroup(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.options = "&group=inventory"
	replicas := []*replica{f.start(1), f.start(2)}

	f.options = ""
	for i, old := range replicas {
		f.send(20)
		old.stop()
		f.send(20)
		replicas[i] = f.start(i + 1)
	}
	f.send(20)
	f.wantEachOnce()
	f.wantHealthy(2)
}

func TestTheGroupEndsWhenItIsLeftOut(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.options = "&group=inventory"
	f.start(1).stop()
	f.options = ""
	r := f.start(1)

	f.send(2)
	f.wantEachOnce()
	if got := r.Stats().Received; got != 2 {
		t.Errorf("the worker has received %d messages, want no copies from the group", got)
	}
}

func TestANarrowerFilter(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]string{"ordinary": "", "shared": "&group=inventory"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, servers.Mosquitto(t))
			shop := f.topic
			f.filter, f.options = shop+"/%23", options
			f.start(1).stop()
			p := publisher(t, f.server)
			publish(t, p, shop+"/refunds", 1, 10)

			f.filter = shop + "/orders"
			f.confirmRefusal(1)
			r := f.start(1)
			await.True(t, waitLimit, "the refunds are acknowledged", func() bool { return r.Stats().Acked == 10 })
			if dead := r.Stats().SetAside; dead != 10 || len(f.calls()) > 0 {
				t.Errorf("%d refunds are dead, and %d were applied as orders", dead, len(f.calls()))
			}

			refund := &yekbar.Message{ID: "late", Topic: shop + "/refunds"}
			if err := p.Publish(withTimeout(t), []*yekbar.Message{refund}); !errors.Is(err, broker.ErrUnroutable) {
				t.Errorf("Publish returned %v, so the old subscription goes on", err)
			}
			f.wantLosses()
		})
	}
}

// A refused start has subscribed already, and the roster doesn't know of that.
func TestTheFilterOfARefusedStartEnds(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.start(1).stop()
	f.filter = f.topic + "/%2B/refunds/%23"
	if _, err := f.tryToStart(1); err == nil {
		t.Fatal("the start with another filter was not refused")
	}

	f.filter = f.topic
	f.start(1)
	p := publisher(t, f.server)
	await.True(t, waitLimit, "the subscription has ended", func() bool {
		refund := &yekbar.Message{ID: "r", Topic: f.topic + "/de/refunds/7"}
		return errors.Is(p.Publish(withTimeout(t), []*yekbar.Message{refund}), broker.ErrUnroutable)
	})
	f.send(1)
	f.wantEachOnce()
}

// confirmRefusal starts a replica with another subscription, and does what the refusal says.
func (f *fleet) confirmRefusal(number int) {
	f.Helper()
	_, err := f.tryToStart(number)
	var refusal *yekbar.SubscriptionError
	if !errors.As(err, &refusal) {
		f.Fatalf("the start returned %v, want a *SubscriptionError", err)
	}
	must.Succeed(f, f.store.ConfirmSubscription(f.Context(), f.consumer, refusal.Subscription, yekbar.Actor{Name: "ada", Reason: "as told"}))
}

func TestTheMessagesOfAFormerSubscriptionAreApplied(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.start(1).stop()
	f.send(10)

	f.filter, f.options = f.topic+"/new", "&former="+f.topic
	f.confirmRefusal(1)
	f.start(1)
	f.wantEachOnce()
}

// The server keeps a session no longer than the database keeps claims.
func TestAShortRetentionShortensTheSession(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	f.config.Retention = 2 * time.Hour
	f.start(1)
	f.send(1)
	f.wantEachOnce()
	f.wantHealthy(1)
}

func TestASessionOutlastsAWeekend(t *testing.T) {
	t.Parallel()
	f := newFleet(t, servers.Mosquitto(t))
	source := must.Get(mqttbroker.OpenSource(withTimeout(t), f.url(1)))
	closeInTime(t, source)
	if got := source.Capabilities().Redelivery; got != 14*24*time.Hour {
		t.Errorf("the session lasts %v, want 14 days", got)
	}
}
