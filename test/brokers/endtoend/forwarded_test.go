package endtoend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// forwarding has the targets between which messages are forwarded, and their servers.
var forwarding = map[string]func(testing.TB) string{
	"nats": servers.NATS, "kafka": servers.Kafka, "rabbit-quorum": servers.RabbitMQ, "redis": servers.Redis, "mqtt": servers.Mosquitto,
	"sqs-fifo": servers.ElasticMQ, "sql": migrated, "webhook": func(testing.TB) string { return "" },
}

// migrated returns a database with the queue's tables.
func migrated(t testing.TB) string {
	t.Helper()
	url := servers.PostgreSQL(t)
	db, err := sqlstore.Open("pgx", url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := sqlstore.New(db, sqlstore.PostgreSQL, sqlstore.Config{}).Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return url
}

// TestAMessageIsTheSameWhicheverWayItCame publishes a message to each broker, and
// forwards it from there to each other one. It must arrive like a message that was
// never at another broker.
func TestAMessageIsTheSameWhicheverWayItCame(t *testing.T) {
	t.Parallel()
	var places []*place
	for _, target := range targets() {
		server, ok := forwarding[target.name]
		if !ok {
			continue
		}
		s, err := target.open(t.Context(), server(t), servers.UniqueName("forwarded"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := errors.Join(s.source.Close(context.Background()), s.publisher.Close(context.Background())); err != nil {
				t.Errorf("close %s: %v", target.name, err)
			}
		})
		places = append(places, &place{name: target.name, subscription: s})
	}
	// Servers add these headers only to some messages: to dead letters, and to
	// messages of a copied stream.
	for _, err := range forward(t.Context(), places, "x-death", "x-first-death-queue", "amqp:user-id", "Nats-Stream", "Nats-Sequence", "webhook-signature") {
		t.Error(err)
	}
}

// TestForwardedNotesAreSeen has a broker that adds an unknown header, which must be found.
func TestForwardedNotesAreSeen(t *testing.T) {
	t.Parallel()
	var places []*place
	for _, name := range []string{"a", "b"} {
		m := membroker.New(membroker.Config{Topics: []string{name}})
		places = append(places, &place{name: name, subscription: &subscription{m.Source(name), m.Publisher(), name}})
	}
	if errs := forward(t.Context(), places); len(errs) > 0 {
		t.Fatal(errs)
	}
	places[0].note = "x-hop"
	if errs := forward(t.Context(), places); len(errs) != 1 || !strings.Contains(errs[0].Error(), "x-hop") {
		t.Errorf("got the errors %v, want one for the header x-hop of a message that went from a to b", errs)
	}
}

type place struct {
	name string
	*subscription
	note string // a header that the broker adds to every message; "": none
}

// forward returns how forwarded messages differ from those that were published
// directly. notes are headers that brokers may have added.
func forward(ctx context.Context, places []*place, notes ...string) (errs []error) {
	fresh := map[*place]string{}
	for _, p := range places {
		m, err := p.pass(ctx, common("fresh"))
		if err != nil {
			return []error{err}
		}
		fresh[p] = shown(m)
	}
	for _, from := range places {
		m, err := from.pass(ctx, common("from-"+from.name))
		if err != nil {
			return append(errs, err)
		}
		for _, name := range notes {
			m.Header.Add(name, "1")
		}
		for _, to := range places {
			if to == from {
				continue // brokertest checks this
			}
			again, err := to.pass(ctx, m)
			if err != nil {
				errs = append(errs, fmt.Errorf("forward a message from %s: %w", from.name, err))
			} else if got := shown(again); got != fresh[to] {
				errs = append(errs, fmt.Errorf("a message that was forwarded from %s to %s arrived as\n%s\nwant\n%s", from.name, to.name, got, fresh[to]))
			}
		}
	}
	return errs
}

func common(id string) *yekbar.Message {
	m := &yekbar.Message{ID: id, Source: "/shop", Type: "order.placed", Subject: "ART 7", OrderingKey: "kéy",
		Time: time.Date(2026, 2, 3, 4, 5, 6, 123456789, time.UTC), Payload: []byte(`{"a": 1}`)}
	for _, f := range [][2]string{{"content-type", "application/json; charset=utf-8"}, {"trace", "a"}, {"trace", "b"}, {"tenant", "é"}} {
		m.Header.Add(f[0], f[1])
	}
	return m
}

// pass publishes a message and returns it as it is received.
func (p *place) pass(ctx context.Context, m *yekbar.Message) (*yekbar.Message, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out := *m
	out.Topic = p.topic
	published := make(chan error, 1)
	go func() { // Publish of a webhook returns only after the acknowledgement
		err := p.publisher.Publish(ctx, []*yekbar.Message{&out})
		if err != nil {
			cancel()
		}
		published <- err
	}()
	in, err := p.receive(ctx)
	if err := errors.Join(<-published, err); err != nil {
		return nil, fmt.Errorf("publish to %s and receive: %w", p.name, err)
	}
	if p.note != "" {
		in.Header.Add(p.note, "1")
	}
	return in, nil
}

func (p *place) receive(ctx context.Context) (*yekbar.Message, error) {
	for {
		ds, err := p.source.Receive(ctx, 1)
		if errors.Is(err, broker.ErrOutage) && ctx.Err() == nil {
			continue // the broker may be unreachable for a moment, such as while it loads a consumer group
		}
		if err != nil {
			return nil, err
		}
		m, err := ds[0].Message()
		return m, errors.Join(err, ds[0].Ack(ctx))
	}
}

// shown returns a message as text. It leaves out the ID, which is new each time
// because brokers drop repeated IDs, and the headers of a webhook's signature,
// which depends on the ID.
func shown(m *yekbar.Message) string {
	lines := make([]string, len(m.Header))
	for i, f := range m.Header {
		lines[i] = fmt.Sprintf("%s: %s", f.Name, strings.ReplaceAll(string(f.Value), m.ID, "ID"))

		// These values are made of the ID, and don't show it.
		if strings.HasPrefix(f.Name, "webhook-") || f.Name == "Nats-Msg-Id" {
			lines[i] = f.Name
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s %s %s %s %v %s\n%s", m.Source, m.Type, m.Subject, m.OrderingKey, m.Time, m.Payload, strings.Join(lines, "\n"))
}
