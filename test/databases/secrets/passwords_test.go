// Package secrets_test follows passwords, tokens and personal data to every place that could show or
// store them.
package secrets_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/kafkabroker"
	"github.com/yekbar-go/yekbar/broker/mqttbroker"
	"github.com/yekbar-go/yekbar/broker/natsbroker"
	"github.com/yekbar-go/yekbar/broker/rabbitbroker"
	"github.com/yekbar-go/yekbar/broker/redisbroker"
	"github.com/yekbar-go/yekbar/broker/sqsbroker"
	"github.com/yekbar-go/yekbar/effect"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/probe/oddpassword"
	"github.com/yekbar-go/yekbar/service"
	"github.com/yekbar-go/yekbar/store/pgxstore"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/webhook"
)

// hangUp returns the address of a server that closes each connection. It also keeps a client that
// misreads a URL from going anywhere else: no name is resolved, and the default server is this one.
func hangUp(t *testing.T) (address string) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) { c.Close() }
	server.Start()
	t.Cleanup(server.Close)
	address = server.Listener.Addr().String()

	resolver := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = resolver })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("this test resolves no names")
	}}

	host, port, _ := net.SplitHostPort(address)
	t.Setenv("PGHOST", host)
	t.Setenv("PGPORT", port)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return address
}

// withoutProxy ignores the proxy of the environment, which would resolve names itself.
var withoutProxy = &http.Transport{}

type opener func(ctx context.Context, url string) error

func pingPgx(ctx context.Context, url string) error {
	pool, err := pgxstore.Open(ctx, url)
	if err != nil {
		return err
	}
	defer pool.Close()
	return pool.Ping(ctx)
}

func pingSQL(driver string) opener {
	return func(ctx context.Context, url string) error {
		db, err := sqlstore.Open(driver, url)
		if err != nil {
			return err
		}
		defer db.Close()
		return db.PingContext(ctx)
	}
}

func errorOf[T any](open func(context.Context, string) (T, error)) opener {
	return func(ctx context.Context, url string) error {
		_, err := open(ctx, url)
		return err
	}
}

func connectNATS(_ context.Context, url string) error {
	_, err := natsbroker.Connect(url)
	return err
}

func runService(ctx context.Context, url string) error {
	app := service.New(memtest.New(), service.Config{})
	service.OpenSource(ctx, app, natsbroker.OpenSource, url)
	service.OpenPublisher(ctx, app, natsbroker.OpenPublisher, url)
	return app.Run(ctx)
}

func callEffect(ctx context.Context, url string) error {
	destination := effect.HTTP{URL: url, Client: &http.Client{Transport: withoutProxy}}
	_, err := destination.Do(ctx, &effect.Call{Message: &yekbar.Message{}, Key: "1"})
	return err
}

func postWebhook(ctx context.Context, url string) error {
	p, err := webhook.NewPublisher(webhook.PublisherConfig{URL: url, Format: webhook.CloudEvents, Transport: withoutProxy})
	if err != nil {
		return err
	}
	return p.Publish(ctx, []*yekbar.Message{{ID: "1", Source: "/shop", Type: "placed", Topic: "orders"}})
}

func TestNoErrorQuotesAPassword(t *testing.T) {
	address := hangUp(t)
	postgreSQL := []string{
		"postgres://ada:PASSWORD@SERVER/shop",
		"postgres://ada:PASSWORD@SERVER/shop?connect_timeout=soon",
		"postgres://ada:PASSWORD@SERVERx/shop",
		"postgres://SERVER/shop?connect_timeout=soon&password=PASSWORD",
		"postgre://ada:PASSWORD@SERVER/shop",
		"ada:PASSWORD@tcp(SERVER)/shop",
		"user=ada password=PASSWORD connect_timeout=soon",
	}
	// The unknown option keeps an adapter from connecting.
	broker := func(scheme string) []string {
		return []string{scheme + "://ada:PASSWORD@SERVER/orders?wrong=1", scheme + "x://ada:PASSWORD@SERVER"}
	}
	web := []string{"http://ada:PASSWORD@SERVER/charges", "http://SERVER/charges?key=PASSWORD", "htp://ada:PASSWORD@SERVER"}

	for _, test := range []struct {
		name  string
		open  opener
		forms []string
	}{
		{"pgxstore", pingPgx, postgreSQL},
		{"sqlstore with pgx", pingSQL("pgx"), postgreSQL},
		{"sqlstore with pq", pingSQL("postgres"), postgreSQL},
		{"sqlstore with mysql", pingSQL("mysql"), []string{"ada:PASSWORD@tcp(SERVER)", "ada:PASSWORD@tcp(SERVER)/shop?timeout=soon", "mysql://ada:PASSWORD@SERVER"}},
		{"service", runService, broker("nats")},
		{"Kafka", errorOf(kafkabroker.OpenSource), broker("kafka")},
		{"MQTT", errorOf(mqttbroker.OpenSource), broker("mqtt")},
		{"NATS", connectNATS, []string{"nats://ada:PASSWORD@SERVER", "nats://PASSWORD@SERVER", "ada:PASSWORD@SERVER"}},
		{"RabbitMQ", errorOf(rabbitbroker.OpenSource), broker("amqp")},
		{"Redis", errorOf(redisbroker.OpenSource), broker("redis")},
		{"SQS", errorOf(sqsbroker.OpenSource), broker("sqs")},
		{"a webhook's URL", errorOf(webhook.OpenPublisher), append(broker("http"), "http://SERVER/hooks/qzkwvx?wrong=1")},
		{"a webhook's request", postWebhook, web},
		{"an effect", callEffect, web},
	} {
		t.Run(test.name, func(t *testing.T) {
			for _, form := range test.forms {
				for _, password := range oddpassword.All(150) {
					url := strings.NewReplacer("PASSWORD", password, "SERVER", address).Replace(form)
					err := test.open(t.Context(), url)

					// The server's port could be the digits of a password by chance.
					text := strings.ReplaceAll(fmt.Sprintf("%+v", err), address, "SERVER")
					if part := oddpassword.PartIn(text, password); part != "" || err == nil {
						t.Errorf("for %s, want an error without %q, and got: %s", url, part, text)
						break
					}
				}
			}
		})
	}
}

func TestAnErrorStillNamesItsCauseIfThePasswordIsClear(t *testing.T) {
	address := hangUp(t)
	for _, test := range []struct {
		open      opener
		url, want string
	}{
		{pingPgx, "postgres://ada:p%40s%2Fs@SERVER/shop?sslmode=sometimes", "sslmode"},
		{pingPgx, "postgres://ada:pa!ss@SERVER/shop", "failed to connect"},
		{pingPgx, "postgres://SERVER/shop?user=ada@corp.example&password=a@b/c", "failed to connect"},
		{pingPgx, "postgres://ada:pass@SERVER/shop?shop.admin=ada@corp.example", "failed to connect"},
		{pingPgx, "postgres://ada:p#ss@SERVER/shop", "failed to connect"},
		{pingPgx, "user=ada password='p@s s/' sslmode=sometimes", "sslmode"},
		{pingPgx, "postgres://ada:p@ss@SERVER/shop", "%40 for @"},
		{pingSQL("pgx"), "postgres://ada:pass@SERVER/shop", "SERVER"},
		{pingSQL("postgres"), "postgres://ada:pass@SERVERx/shop", "invalid port"},
		{pingSQL("mysql"), "ada:pass@tcp(SERVER)", "missing the slash"},
		{connectNATS, "nats://ada:pass@SERVER, nats://ada:pass@SERVER", "SERVER"},
		{callEffect, "http://ada:pass@SERVER/charges?key=1", "POST to SERVER"},
	} {
		withServer := strings.NewReplacer("SERVER", address).Replace
		if err := test.open(t.Context(), withServer(test.url)); !strings.Contains(fmt.Sprint(err), withServer(test.want)) {
			t.Errorf("for %s, want %q in the error: %v", test.url, test.want, err)
		}
	}
}
