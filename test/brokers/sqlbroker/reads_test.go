package sqlbroker_test

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
	sqldrivers "github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// A claim doesn't read the acknowledged rows that a queue keeps. Nor does the search for old rows,
// which comes before the first claim.
func TestClaimAmongAcknowledgedRows(t *testing.T) {
	servers.Long(t)
	t.Parallel()
	const mostReads = 100 // rows and index entries or, for SQLite, pages

	for name, dropIndex := range map[string]string{
		"pgx":     "DROP INDEX yekbar.queue_messages_pending",
		"modernc": "DROP INDEX yekbar_queue_messages_pending",
		"mysql":   "", // because of FORCE INDEX, a claim without the index fails
		"MySQL":   "",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := firstDriver(name)
			d.plain = true // the guard would hide SQLite's counters
			b, db := d.newQueues(t)
			db.SetMaxOpenConns(1)
			readSoFar := func() int { return sqldrivers.Reads(t, d.dialect, db, schema.QueueMessages) }

			// Each round doubles the rows, to about 16,000 in each queue.
			const columns = "queue, ordering_key, key_hash, event_id, event_source, event_type, event_subject, headers, payload"
			publish(t, b, "orders", 1)
			publish(t, b, "other", 1)
			for range 14 {
				execute(t, db, "INSERT INTO "+d.table()+" ("+columns+", acknowledged_at) SELECT "+columns+", enqueued_at FROM "+d.table())
			}
			execute(t, db, "DELETE FROM "+d.table()+" WHERE acknowledged_at IS NULL")

			s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", ByKey: true, Keep: time.Hour})
			readsOfAClaim := func() int {
				order := &yekbar.Message{ID: "order", Topic: "orders", OrderingKey: "customer", Payload: []byte("x")}
				must.Succeed(t, newPublisher(t, b).Publish(t.Context(), []*yekbar.Message{order}))

				before := readSoFar()
				delivery := brokersuite.Receive(t, s, 1)[0]
				reads := readSoFar() - before

				must.Succeed(t, delivery.Ack(t.Context()))
				return reads
			}

			if reads := readsOfAClaim(); reads > mostReads {
				t.Errorf("a claim read %d, want at most %d", reads, mostReads)
			}
			if dropIndex == "" {
				return
			}
			execute(t, db, dropIndex)
			if reads := readsOfAClaim(); reads <= mostReads {
				t.Errorf("without the index a claim read only %d, so this test finds nothing", reads)
			}
		})
	}
}
