package nats

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/internal/operator/doctor"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// TestUserWithFewRights receives and publishes with only the necessary rights. It also has
// the server refuse the password for some time.
func TestUserWithFewRights(t *testing.T) {
	t.Parallel()
	const rights = `{ publish: ["orders.de", "$JS.API.CONSUMER.INFO.ORDERS.inventory", "$JS.API.CONSUMER.MSG.NEXT.ORDERS.inventory", "$JS.ACK.ORDERS.inventory.>"], subscribe: ["_INBOX.>"] }`
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{
		"accounts":     fmt.Sprintf(`{ A: { jetstream: enabled, users: [ {user: all, password: right}, {user: few, password: right, permissions: %s} ] } }`, rights),
		"no_auth_user": "all",
	}})
	all := connectNATS(t, server.URL())
	c := natsbroker.SourceConfig{Stream: "ORDERS", Durable: "inventory", Subjects: []string{"orders.de"}}
	if err := errors.Join(
		natsbroker.EnsureStream(t.Context(), all, jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}}),
		natsbroker.EnsureConsumer(t.Context(), all, c),
	); err != nil {
		t.Fatal(err)
	}

	var wrong atomic.Bool
	var refused atomic.Int64
	nc, err := natsbroker.Connect(server.URL(), nats.ReconnectWait(20*time.Millisecond), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
		nats.UserInfoHandler(func() (string, string) {
			if wrong.Load() {
				refused.Add(1)
				return "few", "wrong"
			}
			return "few", "right"
		}))
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	source, err := natsbroker.NewSource(t.Context(), js, c)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = source.Close(context.WithoutCancel(t.Context())) }()
	if risks, err := source.Risks(t.Context()); len(risks) > 0 || err == nil || !strings.Contains(err.Error(), "STREAM.INFO.ORDERS") {
		t.Errorf("Risks returned %v, %v; want an error that names the missing right", risks, err)
	}
	p, err := natsbroker.NewPublisher(js, natsbroker.PublisherConfig{})
	if err != nil {
		t.Fatal(err)
	}
	pass := func(id string) {
		t.Helper()
		if err := p.Publish(t.Context(), []*yekbar.Message{{ID: id, Topic: "orders.de"}}); err != nil {
			t.Fatal(err)
		}
		if err := receiveOne(t, source).Ack(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	pass("m-1")
	if _, err := source.Positions(t.Context()); err != nil {
		t.Error(err)
	}

	wrong.Store(true)
	if err := errors.Join(server.Kill(), server.Restart()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for refused.Load() < 5 {
		if _, err := source.Receive(ctx, 1); !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("while the password is refused, Receive returned %v", err)
		}
	}
	wrong.Store(false)
	eventually(t, "the client connects with the right password", func() error {
		if !nc.IsConnected() {
			return fmt.Errorf("its status is %v", nc.Status())
		}
		return nil
	})
	pass("m-2")
}

// TestAWorkerStartsWithoutTheRightToGetMessages has positions that a killed worker has left behind.
func TestAWorkerStartsWithoutTheRightToGetMessages(t *testing.T) {
	t.Parallel()
	const denied = `deny: ["$JS.API.STREAM.MSG.GET.*"]`
	server := servers.StartNATS(t, servers.Options{Settings: map[string]string{
		"accounts":     fmt.Sprintf(`{ A: { jetstream: enabled, users: [ {user: few, password: right, permissions: { publish: { %s } } } ] } }`, denied),
		"no_auth_user": "few",
	}})
	s, store := newSubscriptionAt(t, server.URL(), jetstream.StreamConfig{}), memtest.New()
	must.Succeed(t, store.SavePositions(t.Context(), "inventory", s.positions(t)))
	s.add(t, s.subject, 1)
	source := s.source(t)
	defer brokersuite.CloseSource(t, source)
	brokersuite.Ack(t, brokersuite.Receive(t, source, 1)...)
	backup := store.Backup()

	var log brokersuite.Log
	s.add(t, s.subject, 1)
	s.consumeAll(t, countingConsumer(t, store), worker.Config{Logger: log.Logger()})
	if log.Count("$JS.API.STREAM.MSG.GET."+s.config.Stream) == 0 {
		t.Errorf("the log doesn't name the missing right: %s", log.String())
	}

	asked := &doctor.Broker{Consumer: "inventory", Compared: doctor.Compare(t.Context(), "inventory", source, whole.Backend(backup))}
	for _, f := range doctor.Examine(t.Context(), doctor.Patient{Store: backup, Broker: asked}) {
		if f.Check == "restore" && f.Level != doctor.Skipped {
			t.Errorf("the doctor reports %+v, want a skipped check", f)
		}
	}

	// With the right, the check finds the first message, which has no claim.
	server.ReloadNATS(t, denied, `allow: [">"]`)
	s.wantBehind(t, backup)
}

// TestConsumerLimitsChange lowers the limits of a consumer while a source uses it.
func TestConsumerLimitsChange(t *testing.T) {
	t.Parallel()
	s := newSubscriptionOn(t, jetstream.StreamConfig{})
	source, _ := s.sourceWithLosses(t)
	c, err := s.js.Consumer(t.Context(), s.config.Stream, s.config.Durable)
	if err != nil {
		t.Fatal(err)
	}
	changed := c.CachedInfo().Config
	changed.MaxRequestBatch, changed.MaxRequestExpires = 2, time.Second
	if _, err := s.js.UpdateConsumer(t.Context(), s.config.Stream, changed); err != nil {
		t.Fatal(err)
	}
	s.publish(t, 10)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for n := 0; n < 10; {
		ds, err := source.Receive(ctx, 10)
		if err != nil && !errors.Is(err, broker.ErrOutage) {
			t.Fatalf("after %d: %v", n, err)
		}
		n += len(ds)
	}
}
