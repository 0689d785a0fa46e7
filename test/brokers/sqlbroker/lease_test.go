package sqlbroker_test

import (
	"errors"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
)

func message(id string) *yekbar.Message {
	return &yekbar.Message{ID: id, Topic: "orders", Payload: []byte("x")}
}

// TestTheDatabaseRefusesWhatIsLate ends leases in the table, before they end by the
// source's own clock.
func TestTheDatabaseRefusesWhatIsLate(t *testing.T) {
	t.Parallel()
	past := map[schema.Dialect]string{
		schema.PostgreSQL: "due_at = '2000-01-01'",
		schema.MariaDB:    "due_at = '2000-01-01'",
		schema.SQLite:     "due_at = '2000-01-01T00:00:00.000Z'",
	}
	forEachDriver(t, func(t *testing.T, d driver) {
		for what, change := range map[string]string{"it ended": past[d.dialect], "another has it": "lease = 'x-1'"} {
			for _, keep := range []time.Duration{0, time.Hour} {
				b, db := d.newQueues(t)
				s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Keep: keep})
				publish(t, b, "orders", 3)
				ds := brokersuite.Receive(t, s, 3)
				execute(t, db, "UPDATE "+d.table()+" SET "+change)
				for call, err := range map[string]error{
					"Ack":    ds[0].Ack(t.Context()),
					"Nack":   ds[1].Nack(t.Context(), 0),
					"Extend": ds[2].Extend(t.Context()),
				} {
					if !errors.Is(err, broker.ErrLost) {
						t.Errorf("%s, keep %v: %s returned %v, want ErrLost", what, keep, call, err)
					}
				}
				for i, delivery := range ds {
					select {
					case <-delivery.Lost():
					default:
						t.Errorf("%s: Lost of delivery %d is not closed", what, i)
					}
				}
				if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()+" WHERE acknowledged_at IS NULL"); n != 3 {
					t.Errorf("%s, keep %v: %d of 3 messages are left", what, keep, n)
				}
			}
		}
	}, "mysql, plain")
}

// TestSettlingInBatches settles many deliveries at once. Some are lost. Each call
// must get its own answer.
func TestSettlingInBatches(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		const n = 200
		b, db := d.newQueues(t)
		s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders"})
		publish(t, b, "orders", n)
		ds := brokersuite.Receive(t, s, n)
		execute(t, db, "UPDATE "+d.table()+" SET lease = 'another' WHERE event_id IN ('m-7', 'm-77', 'm-177')")
		answers := make(chan error, n)
		for _, delivery := range ds {
			lost := map[string]bool{"m-7": true, "m-77": true, "m-177": true}[brokersuite.ID(t, delivery)]
			go func() {
				err := delivery.Ack(t.Context())
				if lost && errors.Is(err, broker.ErrLost) {
					err = nil
				} else if lost {
					err = errors.Join(err, errors.New("a lost one was acknowledged"))
				}
				answers <- err
			}()
		}
		for range n {
			if err := <-answers; err != nil {
				t.Error(err)
			}
		}
		if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()); n != 3 {
			t.Errorf("%d messages are left, want 3", n)
		}
	})
}
