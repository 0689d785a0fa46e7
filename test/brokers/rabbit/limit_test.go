package rabbit_test

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar/broker/brokertest"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// survives publishes ten messages, and lets 25 sources end with the first three unsettled.
// It reports whether these are still in the queue.
func survives(t *testing.T, s *subscription) (kept bool) {
	t.Helper()
	s.publish(t, 1, 10)
	s.config.Prefetch = 3
	for round := 1; ; round++ {
		source := s.source(t)
		kept = false
		for _, d := range receive(t, source, 3) {
			if brokersuite.ID(t, d) != "m-1" {
				continue
			}
			kept = true
			if n, _ := d.Attempt(); n != round {
				t.Fatalf("delivery %d has the attempt %d", round, n)
			}
		}
		closeInTime(t, source)
		if !kept || round > 25 {
			return kept
		}
		s.awaitConsumers(t, 0)
	}
}

// TestCreatedQueueHasNoDeliveryLimit has the default options. The wrong twin has the
// default limit of RabbitMQ 4.
func TestCreatedQueueHasNoDeliveryLimit(t *testing.T) {
	t.Parallel()
	server := servers.RabbitMQ(t)
	for _, single := range []bool{false, true} {
		s := subscribe(t, server, rabbitbroker.SourceConfig{SingleActive: single})
		if !survives(t, s) {
			t.Errorf("SingleActive %v: the queue has dropped messages", single)
		}
		source := s.source(t)
		wantRisks(t, source)
		if source.Capabilities().MaxAttempts != 0 {
			t.Errorf("SingleActive %v: the capabilities are %+v", single, source.Capabilities())
		}
	}
	if survives(t, subscribe(t, server, rabbitbroker.SourceConfig{DeliveryLimit: 20})) {
		t.Error("the wrong twin has dropped nothing")
	}
}

// TestDefaultLimit has the queues of an earlier release on RabbitMQ 4, which drops their
// messages after 21 deliveries. It is not parallel, because the suite counts the goroutines
// of the process.
func TestDefaultLimit(t *testing.T) {
	servers.Long(t)
	server := servers.StartRabbitMQ(t, servers.Options{Version: servers.Newest})
	for name, single := range map[string]bool{"suite": false, "suite with a single active consumer": true} {
		t.Run(name, func(t *testing.T) { // it has the crash loops
			brokertest.Run(t, func(t *testing.T) *brokertest.Fixture { return ofEarlierRelease(t, server, single).fixture() })
		})
	}
	t.Run("what is still lost", func(t *testing.T) { restartsDuringAnOutage(t, server) })
	t.Run("long outage", func(t *testing.T) { longOutage(t, server) })
}

func ofEarlierRelease(t *testing.T, server *servers.Server, single bool) *subscription {
	t.Helper()
	args := quorum(nil)
	if single {
		args["x-single-active-consumer"] = true
	}
	return existing(t, server.URL(), args, rabbitbroker.SourceConfig{Ensure: true, SingleActive: single, AckTimeout: rabbitbroker.NoLimit})
}

// restartsDuringAnOutage shows what a queue with a limit can still lose: a message whose
// deliveries all end while the database can't store it. The workers must say so.
func restartsDuringAnOutage(t *testing.T, server *servers.Server) {
	t.Helper()
	s, db := ofEarlierRelease(t, server, false), newDatabase()
	s.publish(t, 1, 1)
	db.down.Store(true)
	var log brokersuite.Log
	for range 21 {
		source := s.source(t)
		w, stop := db.work(t, source, log.Logger())
		eventually(t, func() error {
			if w.Stats().Received == 0 {
				return errors.New("the worker has received nothing")
			}
			return nil
		})
		stop()
		if log.Count("has reached the broker's delivery limit") > 0 {
			break
		}
	}
	wantNoDelivery(t, s.source(t), "the queue has dropped the message")
	if log.Count("rabbitmqctl set_policy") == 0 || log.Count("has reached the broker's delivery limit") != 1 {
		t.Errorf("the workers have not logged the repair and the loss:\n%s", log.String())
	}
}

// longOutage has a database that is unavailable for 25 acknowledgement timeouts. No queue may
// lose a message.
func longOutage(t *testing.T, server *servers.Server) {
	t.Helper()
	shortenAckTimeout(t, server, 400*time.Millisecond)
	var timeouts, others brokersuite.Log
	var databases []*database
	for i, s := range []*subscription{
		subscribe(t, server.URL(), rabbitbroker.SourceConfig{}), subscribe(t, server.URL(), rabbitbroker.SourceConfig{SingleActive: true}),
		ofEarlierRelease(t, server, false), ofEarlierRelease(t, server, true),
	} {
		if s.config.Logger = others.Logger(); i == 0 {
			s.config.Logger = timeouts.Logger()
		}
		s.publish(t, 1, 100)
		db := newDatabase()
		db.down.Store(true)
		db.work(t, s.source(t), others.Logger())
		databases = append(databases, db)
	}
	awaitLog(t, &timeouts, timeouts.Count("closed the channel")+25, "closed the channel")
	ctl(t, server, "eval", "application:set_env(rabbit, consumer_timeout, 1800000).")
	for _, db := range databases {
		db.down.Store(false)
	}
	for _, db := range databases {
		db.awaitOnce(t, 1, 100)
	}
}

// TestUpgradeAndRepair creates a queue on RabbitMQ 3 and uses it on RabbitMQ 4. There it
// repairs the queue of an earlier release, with the command that the risk names.
func TestUpgradeAndRepair(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartRabbitMQ(t, servers.Options{Version: "3.13"})
	ours := subscribe(t, server.URL(), rabbitbroker.SourceConfig{Ensure: true})
	server.UpgradeRabbitMQ(t, servers.Newest)
	if !atLeast(t, server.URL(), 4, 0) {
		t.Fatal("the server was not upgraded")
	}
	// A queue gets the new default when a policy changes.
	ctl(t, server, "set_policy", "length", "^orders", `{"max-length":1000}`)
	wantRisks(t, ours.source(t))
	if !survives(t, ours) {
		t.Error("after the upgrade the queue has dropped messages")
	}

	if survives(t, existing(t, server.URL(), quorum(nil), rabbitbroker.SourceConfig{})) {
		t.Error("without the repair nothing was dropped")
	}
	old := existing(t, server.URL(), quorum(nil), rabbitbroker.SourceConfig{Queue: "it's (old).$HOME "})
	repair(t, server, old)
	old.config.DeliveryLimit = rabbitbroker.NoLimit
	wantRisks(t, old.source(t))
	if !survives(t, old) {
		t.Error("after the repair the queue has dropped messages")
	}

	short := existing(t, server.URL(), amqp.Table{"x-max-length": 1}, rabbitbroker.SourceConfig{Queue: "short"})
	repair(t, server, short)
	if err := short.publisher(t).Publish(t.Context(), messages(short.topic, 1, 3)); err == nil {
		t.Error("after the repair a full queue has accepted messages")
	}
}

// repair runs the command in the queue's risk, as a shell would read it.
func repair(t *testing.T, server *servers.Server, s *subscription) {
	t.Helper()
	mend := risks(t, s.source(t))[0].Mend
	_, command, _ := strings.Cut(mend, "run: rabbitmqctl ")
	command, _, _ = strings.Cut(command, " . ")
	words, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+command).Output()
	if err != nil {
		t.Fatalf("%s: %v", mend, err)
	}
	ctl(t, server, strings.Split(strings.TrimSuffix(string(words), "\n"), "\n")...)
}
