package sqlbroker_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/sqlstore"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
)

// rarePolls polls so rarely that only Nudge can cause a delivery.
var rarePolls = sqlbroker.SourceConfig{Queue: "orders", PollMin: time.Hour, PollMax: time.Hour}

func TestPublishTxFollowsTheTransaction(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		b, db := d.newQueues(t)
		s, p := newSource(t, b, rarePolls), newPublisher(t, b)
		for _, commit := range []bool{false, true} {
			tx, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			err = p.PublishTx(t.Context(), tx, message("m-1"), &yekbar.Message{ID: "m-2"})
			if e := (*broker.PublishError)(nil); !errors.As(err, &e) || len(e.Failed) != 1 || len(e.Confirmed) != 0 || !yekbar.IsPermanent(e.Failed[1]) {
				t.Errorf("a message without topic: %v", err)
			}
			if err := p.PublishTx(t.Context(), tx, message("m-1"), message("m-2")); err != nil {
				t.Fatal(err)
			}
			end := tx.Rollback
			if commit {
				end = tx.Commit
			}
			if err := end(); err != nil {
				t.Fatal(err)
			}
			b.Nudge("orders")
			if !commit {
				wantNoDelivery(t, s, "rolled back")
				if err := p.PublishTx(t.Context(), tx, message("m-1")); !errors.Is(err, sql.ErrTxDone) || errors.Is(err, broker.ErrOutage) {
					t.Errorf("after its end: %v", err)
				}
			}
		}
		for _, delivery := range brokersuite.Receive(t, s, 2) {
			if err := delivery.Ack(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}, "pq", "mysql, plain")
}

// TestPublishInAHandler publishes in a handler's transaction, through sqlstore's
// guard. The handler runs again, but the message must be published once.
func TestPublishInAHandler(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, d driver) {
		b, db := d.newQueues(t)
		p := newPublisher(t, b)
		fail := true
		consumer, err := yekbar.NewConsumer("inventory", sqlstore.New(db, d.store, sqlstore.Config{}), func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
			if err := p.PublishTx(ctx, tx, message("from "+m.ID)); err != nil || !fail {
				return err
			}
			fail = false
			return errors.New("the handler fails after it")
		}, yekbar.Config{})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []bool{false, true, true} {
			if _, err := consumer.Process(t.Context(), &yekbar.Message{ID: "m-1", Topic: "in", Payload: []byte("x")}); (err == nil) != want {
				t.Fatalf("attempt %d: %v", i+1, err)
			}
		}
		if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()+" WHERE event_id = 'from m-1'"); n != 1 {
			t.Errorf("%d messages were published, want 1", n)
		}
	})
}

// If the table refuses every row, the message is not the cause. The error has the
// statement that repairs the table.
func TestSequenceBehindItsRows(t *testing.T) {
	t.Parallel()
	d := firstDriver("pgx")
	b, db := d.newQueues(t)
	p := newPublisher(t, b)
	consumer, err := yekbar.NewConsumer("inventory", sqlstore.New(db, d.store, sqlstore.Config{}), func(ctx context.Context, tx *sql.Tx, m *yekbar.Message) error {
		return p.PublishTx(ctx, tx, message("from "+m.ID))
	}, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	publish(t, b, "orders", 5)
	const behind = "SELECT setval(pg_get_serial_sequence('yekbar.queue_messages', 'position'), 1, false)"
	for name, publish := range map[string]func() error{
		"a handler": func() error {
			_, err := consumer.Process(t.Context(), &yekbar.Message{ID: "m-1", Topic: "in", Payload: []byte("x")})
			return err
		},
		"a publisher": func() error { return p.Publish(t.Context(), []*yekbar.Message{message("m-2")}) },
	} {
		execute(t, db, behind)
		if err := publish(); !errors.Is(err, yekbar.ErrEnvironment) || yekbar.CountsAsAttempt(err) || !strings.Contains(err.Error(), "setval(") {
			t.Errorf("%s: %v, want ErrEnvironment and the repair", name, err)
		}
	}
}

// TestPublishNudges also publishes so many messages that they need several
// statements.
func TestPublishNudges(t *testing.T) {
	t.Parallel()
	forEachDatabase(t, func(t *testing.T, d driver) {
		b, _ := d.newQueues(t)
		s := newSource(t, b, rarePolls)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		came := make(chan error, 1)
		go func() {
			ds, err := s.Receive(ctx, 250)
			if err == nil && len(ds) != 250 {
				err = errors.New("they did not come together")
			}
			came <- err
		}()
		publish(t, b, "orders", 250)
		if err := <-came; err != nil {
			t.Error(err)
		}
	})
}

func TestMissingTable(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		b := d.newBroker(t, d.open(t, d.newDatabase(t)))
		if _, err := sqlbroker.NewSource(t.Context(), b, rarePolls); !errors.Is(err, yekbar.ErrSchema) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("NewSource: %v", err)
		}
		if err := newPublisher(t, b).Publish(t.Context(), []*yekbar.Message{message("m-1")}); !errors.Is(err, yekbar.ErrSchema) || errors.Is(err, broker.ErrOutage) {
			t.Errorf("Publish: %v", err)
		}
	})
}
