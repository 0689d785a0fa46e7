package nats

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A cutStream has the sequences 1 to 40, of which only the first ten are on the disk.
type cutStream struct {
	*subscription
	server   *servers.Server
	powerCut func()
}

func newCutStream(t *testing.T, o servers.Options, retention jetstream.RetentionPolicy) *cutStream {
	t.Helper()
	server := servers.StartNATS(t, o)
	s := newSubscriptionAt(t, server.URL(), jetstream.StreamConfig{Retention: retention})
	s.add(t, s.subject, 10)
	powerCut := server.SyncNATS(t, s.config.Stream)
	s.add(t, s.subject, 30)

	return &cutStream{subscription: s, server: server, powerCut: func() {
		powerCut()
		await.True(t, waitTimeout, "the stream after the restart", func() bool {
			_, err := s.js.Stream(t.Context(), s.config.Stream)
			return err == nil
		})
	}}
}

// wantNew receives until n different messages with the payload "new" have come.
func wantNew(t *testing.T, source broker.Source, n int) {
	t.Helper()
	for seen := map[string]bool{}; len(seen) < n; {
		d := receiveOne(t, source)
		if string(must.Get(d.Message()).Payload) == "new" {
			seen[d.Coordinates()] = true
		}
		brokersuite.Ack(t, d)
	}
}

func (s *cutStream) addNew(t *testing.T, n int) {
	t.Helper()
	for range n {
		must.Get(s.js.Publish(t.Context(), s.subject, []byte("new")))
	}
}

// eachAge runs a test on a server that moves the consumer back by itself, and on one that doesn't.
func eachAge(t *testing.T, test func(*testing.T, servers.Options)) {
	t.Helper()
	t.Run("newest", func(t *testing.T) {
		t.Parallel()
		test(t, servers.Options{})
	})
	t.Run("oldest", func(t *testing.T) {
		servers.Long(t)
		t.Parallel()
		test(t, servers.Options{Version: servers.Oldest})
	})
}

// The source doesn't look until the new messages are stored. With 50 of them, the stream has
// overtaken the consumer by then.
func TestNoMessageIsSkippedAfterAPowerCut(t *testing.T) {
	t.Parallel()
	for _, n := range []int{5, 50} {
		t.Run(fmt.Sprint(n, " new messages"), func(t *testing.T) {
			t.Parallel()
			eachAge(t, func(t *testing.T, o servers.Options) {
				s := newCutStream(t, o, jetstream.LimitsPolicy)
				source := s.openSource(t)
				wantLosses := brokersuite.WatchLosses(t, source)
				brokersuite.Ack(t, brokersuite.Receive(t, source, 40)...)

				s.powerCut()
				s.addNew(t, n)
				wantNew(t, source, n)
				wantLosses("11 41")
			})
		})
	}
}

func TestAPowerCutIsFoundByTheNextWorker(t *testing.T) {
	t.Parallel()
	eachAge(t, func(t *testing.T, o servers.Options) {
		s := newCutStream(t, o, jetstream.LimitsPolicy)
		lab := brokersuite.NewLossLab(t, s.source)
		lab.Handle(40)

		s.powerCut()
		s.add(t, s.subject, 30)
		lab.Handle(30)
		lab.Want("11 to 40")

		// A restart that loses nothing is no loss.
		s.add(t, s.subject, 1)
		must.Succeed(t, s.server.Stop())
		must.Succeed(t, s.server.Restart())
		await.True(t, waitTimeout, "a connection", func() bool { return s.js.Conn().Flush() == nil })
		lab.Handle(1)
		lab.Want("11 to 40")
	})
}

// Nothing is known of the stream's end, and its retention limits how a consumer can be replaced.
func TestANewSourceMovesAConsumerBack(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	for _, retention := range []jetstream.RetentionPolicy{jetstream.LimitsPolicy, jetstream.WorkQueuePolicy, jetstream.InterestPolicy} {
		t.Run(retention.String(), func(t *testing.T) {
			t.Parallel()
			s := newCutStream(t, servers.Options{Version: servers.Oldest}, retention)
			s.handleAll(t)

			s.powerCut()
			s.addNew(t, 20)
			wantNew(t, s.openSource(t), 20)
			if left := must.Get(s.js.Stream(t.Context(), s.config.Stream)).CachedInfo().State.Consumers; left != 1 {
				t.Errorf("the stream has %d consumers", left)
			}
		})
	}
}

func (s *cutStream) handleAll(t *testing.T) {
	t.Helper()
	source := s.source(t)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 40)...)
	brokersuite.CloseSource(t, source)
}

func TestAConsumerThatCannotBeMovedBackIsRefused(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	users := map[string]string{
		"authorization": `{ users: [ {user: all, password: right}, {user: few, password: right, permissions: {publish: {deny: "$JS.API.CONSUMER.CREATE.>"}}} ] }`,
		"no_auth_user":  "all",
	}
	s := newCutStream(t, servers.Options{Version: servers.Oldest, Settings: users}, jetstream.LimitsPolicy)
	s.handleAll(t)
	s.powerCut()

	few := connectNATS(t, strings.Replace(s.server.URL(), "://", "://few:right@", 1))
	source := must.Get(natsbroker.NewSource(t.Context(), few, s.config))
	defer brokersuite.CloseSource(t, source)
	err := receiveFrom(t, receiveInBackground(t.Context(), source), "a refusal").err
	if err == nil || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), "with a user who may delete and create consumers") {
		t.Fatalf("Receive returned %v, want a refusal that names the step", err)
	}

	s.addNew(t, 1)
	wantNew(t, s.openSource(t), 1)
}

// Both workers find the loss, and each may see the consumer deleted by the other.
func TestTwoWorkersGoOnAfterAPowerCut(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	s := newCutStream(t, servers.Options{Version: servers.Oldest}, jetstream.LimitsPolicy)
	handled := &effects{of: map[string]int{}}
	store := memtest.New()
	for range 2 {
		process := *s.subscription
		process.js = connectNATS(t, s.server.URL())
		process.runWorker(t, store, handled)
	}
	eventually(t, "the first messages", func() error { return handled.reach(40) })
	await.True(t, waitTimeout, "their acknowledgements", func() bool { return s.info(t).AckFloor.Stream == 40 })

	s.powerCut()
	s.add(t, s.subject, 30)
	eventually(t, "the new messages", func() error { return handled.reach(70) })
}
