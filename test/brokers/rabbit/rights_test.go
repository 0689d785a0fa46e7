package rabbit_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// as makes the sources and publishers log in as a user of addUser.
func (s *subscription) as(user string) *subscription {
	s.config.Connection.Credentials = rabbitbroker.Login(user, user)
	return s
}

func TestRights(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	server := servers.StartRabbitMQ(t, servers.Options{})
	url := server.URL()
	ctl(t, server, "eval", addUser("plain", "^$", ".*", ".*")+", "+addUser("blind", ".*", ".*", "^$")+", "+addUser("shop", ".*", ".*", ".*")+".")

	t.Run("order without the right to configure", func(t *testing.T) {
		// Only these two keep the order even if both workers start in the same millisecond.
		twoWorkersKeepTheOrder(t, existing(t, url, nil, singleActive).as("plain"))
		twoWorkersKeepTheOrder(t, existing(t, url, quorum(amqp.Table{"x-single-active-consumer": true}), singleActive).as("plain"))

		s := existing(t, url, quorum(nil), singleActive).as("plain")
		s.publish(t, 1, 300)
		active := s.source(t)
		receive(t, active, 1)
		if got := active.OrderRisks(t.Context()); len(got) != 1 || !active.IsInherent(got[0]) {
			t.Errorf("the risks are %q, want one that is only logged", got)
		}
		standby := s.source(t)
		for range 5 {
			wantNoDelivery(t, standby, "another source is active")
		}
		closeInTime(t, active)
		l := newLedger()
		l.work(t, standby, byKey)
		l.awaitInOrder(t, 300)
	})
	t.Run("auto-delete without the right to configure", func(t *testing.T) {
		s := autoDeleting(t, url, rabbitbroker.SourceConfig{}).as("plain")
		source := s.source(t)
		wantRisks(t, source, "If it is auto-delete")
		keepsAConsumer(t, s, source)
	})
	t.Run("stream without the right to configure", func(t *testing.T) {
		wantRefusal(t, existing(t, url, ofType("stream"), rabbitbroker.SourceConfig{}).as("plain"), "bind a quorum queue")
	})
	t.Run("start without the right to read", func(t *testing.T) {
		inUse := existing(t, url, nil, singleActive)
		inUse.stranger(t, false)
		for _, s := range []*subscription{inUse, autoDeleting(t, url, singleActive), subscribe(t, url, rabbitbroker.SourceConfig{})} {
			wantRefusal(t, s.as("blind"), "list_user_permissions")
		}
	})
	t.Run("away for a moment", func(t *testing.T) { rightsAway(t, server) })

	shortenAckTimeout(t, server, time.Second)
	t.Run("timeout ends the lock", func(t *testing.T) { timeoutEndsTheLock(t, server) })
}

// rightsAway takes all rights from running workers and their relays, and gives them back.
func rightsAway(t *testing.T, server *servers.Server) {
	url := server.URL()
	var shops []*shop
	for s, c := range map[*subscription]worker.Config{
		subscribe(t, url, rabbitbroker.SourceConfig{}):             unordered,
		subscribe(t, url, rabbitbroker.SourceConfig{Ensure: true}): unordered,
		subscribe(t, url, singleActive):                            byKey,
		existing(t, url, quorum(nil), singleActive):                byKey,
		autoDeleting(t, url, singleActive):                         byKey,
	} {
		shop := openShop(t, s.as("shop"), c)
		shop.send(t, 1, 10)
		shop.await(t, 10)
		shops = append(shops, shop)
	}

	// The server checks no rights for a consumer that runs.
	ctl(t, server, "eval", setRights("shop", "^$", "^$", "^$")+".")
	ctl(t, server, "close_all_connections", "test")
	for _, shop := range shops {
		shop.send(t, 11, 20)
	}
	for _, shop := range shops {
		await.Success(t, func() error {
			for _, health := range []error{shop.worker.Health(), shop.relay.Health()} {
				if !strings.Contains(fmt.Sprint(health), "ACCESS_REFUSED") {
					return fmt.Errorf("Health doesn't name the missing right: %w", health)
				}
			}
			return nil
		})
	}

	ctl(t, server, "eval", setRights("shop", ".*", ".*", ".*")+".")
	for _, shop := range shops {
		await.Success(t, shop.relay.Health)
		await.Success(t, shop.worker.Health)
		shop.await(t, 20)
	}
}

// A shop publishes to its own queue through an outbox.
type shop struct {
	*ledger
	topic  string
	worker *worker.Worker
	relay  *outbox.Relay
}

func openShop(t *testing.T, s *subscription, c worker.Config) *shop {
	l := newLedger()
	w, _ := l.work(t, s.source(t), c)
	relay := must.Get(outbox.NewRelay(l.store, s.publisher(t), outbox.RelayConfig{Logger: slog.New(slog.DiscardHandler)}))
	start(t, relay)
	return &shop{ledger: l, topic: s.topic, worker: w, relay: relay}
}

func (s *shop) send(t *testing.T, from, to int) {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	add := func(ctx context.Context, tx *memstore.Tx, _ *yekbar.Message) error {
		return box.Add(ctx, tx, messages(s.topic, from, to)...)
	}
	sender := must.Get(yekbar.NewConsumer("sender", s.store, add, yekbar.Config{}))
	must.Get(sender.Process(t.Context(), &yekbar.Message{ID: fmt.Sprint(from)}))
}
