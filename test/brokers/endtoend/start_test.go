package endtoend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/proxy"
	"github.com/yekbar-go/yekbar/internal/probe/testrun"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/memstore"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

type app = service.Service[*memstore.Tx]

// An opener opens the source and the publisher of a queue on a server.
type opener func(ctx context.Context, s *app, server, queue string) (broker.Source, broker.Publisher)

// opens takes the rest of each URL, in which NAME stands for the queue.
func opens[S broker.Source, P broker.Publisher](source func(context.Context, string) (S, error), from string, publisher func(context.Context, string) (P, error), to string) opener {
	return func(ctx context.Context, s *app, server, queue string) (broker.Source, broker.Publisher) {
		return service.OpenSource(ctx, s, source, server+strings.ReplaceAll(from, "NAME", queue)),
			service.OpenPublisher(ctx, s, publisher, server+strings.ReplaceAll(to, "NAME", queue))
	}
}

var starters = map[string]struct {
	open   opener
	shared func(testing.TB) string
	strict func(testing.TB) string // a server that refuses an unknown user
	secure string                  // the scheme with TLS
}{
	"nats": {opens(natsbroker.OpenSource, "/NAME/inventory?ensure=true&stream_subjects=NAME", natsbroker.OpenPublisher, ""), servers.NATS, func(t testing.TB) string {
		return servers.StartNATS(t, servers.Options{Settings: map[string]string{
			"accounts": "{ A: { jetstream: enabled, users: [ {user: all, password: right} ] } }", "no_auth_user": "all",
		}}).URL()
	}, "tls"},
	"kafka":  {opens(kafkabroker.OpenSource, "/NAME/NAME?ensure=true&partitions=1&replication=1", kafkabroker.OpenPublisher, ""), servers.Kafka, servers.Kafka, ""},
	"rabbit": {opens(rabbitbroker.OpenSource, "?ensure=true&queue=NAME", rabbitbroker.OpenPublisher, ""), servers.RabbitMQ, servers.RabbitMQ, "amqps"},
	"redis":  {opens(redisbroker.OpenSource, "/NAME/inventory?ensure=true", redisbroker.OpenPublisher, ""), servers.Redis, servers.Redis, ""},
	"mqtt": {opens(mqttbroker.OpenSource, "/NAME?client_id=NAME", mqttbroker.OpenPublisher, ""), servers.Mosquitto, func(t testing.TB) string {
		passwords := filepath.Join(t.TempDir(), "passwords")
		succeed(t, os.WriteFile(passwords, nil, 0o600))
		return servers.StartMosquitto(t, servers.Options{Settings: map[string]string{"password_file": passwords}}).URL()
	}, ""},
	"sqs": {opens(sqsbroker.OpenSource, "/NAME", sqsbroker.OpenPublisher, "/NAME"), servers.ElasticMQ, func(t testing.TB) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { // ElasticMQ accepts any key
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"__type":"com.amazon.coral.service#UnrecognizedClientException"}`)
		}))
		t.Cleanup(s.Close)
		return "sqs+" + s.URL
	}, ""},
}

func succeed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var quietAPI = service.Config{HasAPI: true, Logger: slog.New(slog.DiscardHandler)}

func TestAServiceStartsBeforeItsBroker(t *testing.T) {
	t.Parallel()
	for name, adapter := range starters {
		t.Run(name, func(t *testing.T) {
			if name == "kafka" { // its client repeats each try for seconds
				servers.Long(t)
			}
			t.Parallel()
			queue := servers.UniqueName("late")
			server, err := url.Parse(adapter.shared(t))
			succeed(t, err)
			if name == "sqs" {
				made, err := openSQS("")(t.Context(), server.String(), queue)
				succeed(t, err)
				succeed(t, errors.Join(made.source.Close(t.Context()), made.publisher.Close(t.Context())))
				server.User = url.UserPassword("ada", "lovelace")
			}
			way := proxy.StartTCP(t, proxy.TCP{Servers: []string{server.Host}})
			server.Host = way.Address()
			way.Down()

			store, began := memtest.New(), time.Now()
			s := service.New(store, quietAPI)
			from, to := adapter.open(t.Context(), s, server.String(), queue)
			box := s.Outbox(to, outbox.Config{}, outbox.RelayConfig{})
			s.Consume("inventory", from, func(context.Context, *memstore.Tx, *yekbar.Message) error { return nil }, yekbar.Config{Scope: yekbar.ScopeGlobal, Retention: yekbar.KeepForever}, worker.Config{})
			succeed(t, s.Err())
			ended := make(chan error, 1)
			go func() { ended <- s.Run(t.Context()) }()
			t.Cleanup(func() { succeed(t, <-ended) })
			await.Success(t, s.Ready)
			ready := time.Since(began)
			succeed(t, store.InTx(t.Context(), func(ctx context.Context, tx *memstore.Tx) error { return box.AddJSON(ctx, tx, queue, "", 1) }))
			if err := s.Health(); !errors.Is(err, broker.ErrOutage) {
				t.Errorf("Health returned %v, want an outage", err)
			}

			way.Up()
			began = time.Now()
			await.Success(t, s.Health)
			t.Logf(testrun.Note+"ready after %v, and connected %v after the outage", ready, time.Since(began))
			await.Success(t, func() error {
				if n := s.Workers()[0].Stats().Applied; n != 1 {
					return fmt.Errorf("%d messages were applied, want 1", n)
				}
				return nil
			})
		})
	}
}

func TestAServiceDoesNotWaitWithAWrongURL(t *testing.T) {
	t.Parallel()
	for name, adapter := range starters {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, err := url.Parse(adapter.strict(t))
			succeed(t, err)
			server.User = url.UserPassword("nobody", "s3cr3t")
			for _, server.Scheme = range []string{server.Scheme, cmp.Or(adapter.secure, "other")} {
				s := service.New(memtest.New(), quietAPI)
				from, to := adapter.open(t.Context(), s, server.String(), "orders")
				if from != nil || to != nil || strings.Contains(s.Err().Error(), "s3cr3t") {
					t.Errorf("%s: got the source %T, the publisher %T, and %v", server.Scheme, from, to, errors.Join(s.Err(), s.Health()))
				}
			}
		})
	}
}
