package worker_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/membroker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
	"github.com/yekbar-go/yekbar/worker"
)

// packet is the max_allowed_packet of these tests. It is the least that the store accepts.
const packet = 1 << 20

// wantTooLarge checks that err names a limit, and is no outage.
func wantTooLarge(t *testing.T, what string, err error, limit string) {
	t.Helper()
	if !errors.Is(err, yekbar.ErrTooLarge) || errors.Is(err, yekbar.ErrUnavailable) || errors.Is(err, broker.ErrOutage) || !strings.Contains(err.Error(), limit) {
		t.Errorf("%s: got %.500v, want ErrTooLarge with %q", what, err, limit)
	}
}

func dead(m yekbar.Message, raw []byte) *yekbar.HeldMessage {
	return &yekbar.HeldMessage{Consumer: consumer, MessageID: "m-1", State: yekbar.StateDead, Reason: yekbar.ReasonPermanent, Message: m, Raw: raw}
}

// add adds messages to the outbox in the transaction of a new message.
func (s *site) add(id string, ms ...*yekbar.Message) error {
	box := must.Get(outbox.New(s.store, outbox.Config{}))
	_, err := s.store.Attempt(s.Context(), []yekbar.Claim{{Consumer: consumer, MessageID: id}}, func(ctx context.Context, tx any, _ []int) error {
		return box.Add(ctx, tx, ms...)
	})
	return err
}

// answer stores a result with the claim of a new message.
func (s *site) answer(id string, result []byte) error {
	c := must.Get(yekbar.NewResultConsumer(consumer, s.store, func(context.Context, any, *yekbar.Message) ([]byte, error) { return result, nil }, yekbar.Config{}))
	_, err := c.Process(s.Context(), message(id, ""))
	return err
}

// The payload's memory is never touched, so the test needs little of it.
func TestAMessageOfAGigabyteIsRefusedAtOnce(t *testing.T) {
	huge := yekbar.Message{ID: "m-1", Topic: "orders", Payload: make([]byte, 1<<30+1)}
	onEachStore(t, func(s *site) {
		if whole.SQLOf(s.store) == nil {
			s.Skip("memory has no limit")
		}
		_, err := s.Hold(s.Context(), dead(huge, nil), storage.AnyVersion)
		wantTooLarge(s.T, "Hold", err, "bytes, and ")
		m := huge
		wantTooLarge(s.T, "Add", s.add("m-2", &m), "bytes, and ")
		wantTooLarge(s.T, "a result", s.answer("m-1", huge.Payload), "bytes, and ")
		s.publish("m-1", "small")
		s.work(func(context.Context, any, *yekbar.Message) error { return nil }, yekbar.Config{}, worker.Config{})
		s.awaitAcknowledged(1)
		s.want("small")
	})
}

func TestMaxAllowedPacket(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		server := d.Start(t, servers.Options{Steady: true, Settings: map[string]string{"max_allowed_packet": fmt.Sprint(packet)}})
		for name, test := range map[string]func(*site, *sql.DB){
			"hold": holdNearThePacket, "outbox and result": addNearThePacket, "queue": publishNearThePacket, "worker": workNearThePacket,
			"relay": relayNearThePacket,
		} {
			for _, interpolate := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, interpolateParams=%v", name, interpolate), func(t *testing.T) {
					d := d
					d.DSN = func(t testing.TB) string {
						c := must.Get(servers.MariaDBConfig(server.NewDatabase(t)))
						c.InterpolateParams = interpolate
						return c.FormatDSN()
					}
					store, db := d.Store(t, sqlstore.Config{})
					test(newSite[*sql.Tx](t, store), db)
				})
			}
		}
	})
}

// A conflict is stored twice, decoded and as it was delivered. Only each alone fits into
// the default max_allowed_packet.
func TestALargeDeadLetterIsDiscardedAndRestored(t *testing.T) {
	t.Parallel()
	drivers.MariaDBThenMySQL(t, func(t *testing.T, d drivers.Driver) {
		store, _ := d.Store(t, sqlstore.Config{})
		payload := bytes.Repeat([]byte("0123456789abcde\x00"), 15<<16)
		by := yekbar.Actor{Name: "ada", Reason: "a test"}
		for id, raw := range map[string][]byte{"failed": nil, "conflict": slices.Concat([]byte("header\r\n"), payload, []byte("\r\n"))} {
			h := dead(yekbar.Message{Payload: payload}, raw)
			h.MessageID = id
			must.Get(whole.Backend(store).Hold(t.Context(), h, storage.AnyVersion))
			if err := errors.Join(store.Discard(t.Context(), consumer, id, by), whole.Backend(store).Restore(t.Context(), consumer, id, by)); err != nil {
				t.Errorf("%s: %v", id, err)
			}
			var restored bool
			for h, err := range store.Held(t.Context(), yekbar.HeldFilter{MessageID: id}) {
				restored = err == nil && bytes.Equal(h.Message.Payload, payload) && bytes.Equal(h.Raw, raw)
			}
			if !restored {
				t.Errorf("%s is not as it was", id)
			}
		}
	})
}

// zeros returns bytes that become twice as many if they are escaped.
func zeros(n int) []byte { return make([]byte, n) }

func holdNearThePacket(s *site, _ *sql.DB) {
	for name, h := range map[string]*yekbar.HeldMessage{
		"payload":         dead(yekbar.Message{Payload: zeros(packet + 1)}, nil),
		"ten times":       dead(yekbar.Message{Payload: zeros(10 * packet)}, nil),
		"header":          dead(yekbar.Message{Header: yekbar.Header{{Name: "a", Value: zeros(packet * 4 / 5)}}}, nil), // in base64
		"ordering key":    dead(yekbar.Message{OrderingKey: strings.Repeat("k", packet)}, nil),
		"ID":              dead(yekbar.Message{ID: strings.Repeat("i", packet)}, nil),
		"payload and raw": dead(yekbar.Message{Payload: zeros(packet * 2 / 3)}, zeros(packet*2/3)),
	} {
		_, err := s.Hold(s.Context(), h, storage.AnyVersion)
		wantTooLarge(s.T, name, err, "max_allowed_packet is 1048576")
	}
	fits := zeros(packet - 4<<10)
	if _, err := s.Hold(s.Context(), dead(yekbar.Message{Payload: fits}, nil), storage.AnyVersion); err != nil {
		s.Fatal(err)
	}
	for h, err := range s.Held(s.Context(), yekbar.HeldFilter{}) {
		if err != nil || !bytes.Equal(h.Message.Payload, fits) {
			s.Errorf("the message is not read as it was stored: %v", err)
		}
	}
}

func several(n, size int) (ms []*yekbar.Message) {
	for i := range n {
		ms = append(ms, &yekbar.Message{ID: fmt.Sprint(i), Topic: "orders", Payload: zeros(size)})
	}
	return ms
}

func addNearThePacket(s *site, _ *sql.DB) {
	wantTooLarge(s.T, "Add", s.add("m-1", several(1, packet+1)...), "max_allowed_packet")
	wantTooLarge(s.T, "a result", s.answer("m-2", zeros(packet+1)), "max_allowed_packet")
	if err := s.answer("m-2", zeros(packet-4<<10)); err != nil {
		s.Errorf("a result that fits: %v", err)
	}

	together := several(31, packet/10)
	together[30].Payload = zeros(packet - 4<<10)
	if err := s.add("m-1", together...); err != nil {
		s.Errorf("messages that are too large only together: %v", err)
	}
}

func publishNearThePacket(s *site, db *sql.DB) {
	p := must.Get(sqlbroker.NewPublisher(must.Get(sqlbroker.New(db, schema.MariaDB, sqlbroker.Config{})), sqlbroker.PublisherConfig{}))
	ms := several(5, packet*2/3)
	ms[1].Header.Add("a", strings.Repeat("x", packet))
	ms[1].OrderingKey, ms[2].OrderingKey = "k", "k"
	ms[3].Header.Add("a", strings.Repeat("x", packet*2/3))
	result := (*broker.PublishError)(nil)
	if err := p.Publish(s.Context(), ms); !errors.As(err, &result) || fmt.Sprint(result.Confirmed) != "[0 4]" || !errors.Is(result.Failed[1], broker.ErrTooLarge) {
		s.Fatalf("Publish returned %.500v", err)
	}
	wantTooLarge(s.T, "a header", result.Failed[1], "max_allowed_packet")
	wantTooLarge(s.T, "header and payload", result.Failed[3], "max_allowed_packet")
	var rows int
	if err := db.QueryRowContext(s.Context(), "SELECT COUNT(*) FROM "+schema.Names{}.Table(schema.MariaDB, schema.QueueMessages)).Scan(&rows); err != nil || rows != 2 {
		s.Errorf("the queue has %d messages, want 2: %v", rows, err)
	}
}

func workNearThePacket(s *site, _ *sql.DB) {
	s.broker = membroker.New(membroker.Config{Capabilities: membroker.Typical(), MaxSize: 2 * packet})
	s.publish("refused", strings.Repeat("x", packet+1))
	s.publish("quoted", strings.Repeat("x", packet/2))
	s.publish("applied", strings.Repeat("x", packet+1))
	s.publish("small", "x")
	c := must.Get(yekbar.NewConsumer(consumer, s.store, func(_ context.Context, _ any, m *yekbar.Message) error {
		if m.ID == "refused" || m.ID == "quoted" {
			return fmt.Errorf("no article %s", m.Payload)
		}
		return nil
	}, yekbar.Config{}))
	w := s.run(c, worker.Config{Batch: 4, MaxAttempts: 3, Backoff: yekbar.Backoff{Min: 1, Max: 1}})
	s.awaitAcknowledged(3)
	s.await("a problem", func() bool { return w.Health() != nil })
	wantTooLarge(s.T, "Health", w.Health(), "max_allowed_packet")
	if held := s.held(); len(held) != 1 || !strings.HasSuffix(held[0], "x dead attempts") || s.broker.Counts("orders").Acked != 3 {
		s.Errorf("the database holds %.30q, and the broker counts %+v", held, s.broker.Counts("orders"))
	}
}

type refusing struct {
	broker.Publisher
	calls atomic.Int64
}

// Publish returns an error that takes six times its length in JSON.
func (r *refusing) Publish(context.Context, []*yekbar.Message) error {
	r.calls.Add(1)
	return errors.New(string(zeros(packet)))
}

func relayNearThePacket(s *site, _ *sql.DB) {
	must.Get(0, s.add("m-1", several(1, 1)...))
	const attempts = 25
	publisher := &refusing{Publisher: s.broker.Publisher()}
	relay := must.Get(outbox.NewRelay(s.store, publisher, outbox.RelayConfig{
		MaxAttempts: attempts, Backoff: yekbar.Backoff{Min: 1, Max: 1}, PollMax: 10 * time.Millisecond, Grace: time.Second, Logger: slog.New(slog.DiscardHandler),
	}))
	ctx, cancel := context.WithCancel(s.Context())
	go func() {
		defer cancel()
		// Each attempt rewrites half a megabyte of JSON, which takes seconds on a busy machine.
		for n := int64(1); n <= attempts && !s.Failed(); n++ {
			s.await(fmt.Sprint("attempt ", n), func() bool { return publisher.calls.Load() >= n })
		}
		s.await("a dead message", func() bool { return must.Get(s.OutboxQueue().Stats(ctx)).Dead == 1 })
	}()
	if err := relay.Run(ctx); err != nil {
		s.Error(err)
	}
}
