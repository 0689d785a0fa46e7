package outbox

import (
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/test/harness/await"
)

// TestUnreadableRowHoldsUpNoOther changes a row in the table so that its message
// can't be decoded. The relay must declare it dead, and publish the others.
func TestUnreadableRowHoldsUpNoOther(t *testing.T) {
	for _, d := range databases {
		t.Run(d.name, func(t *testing.T) {
			longOnMySQL(t, d.name)
			db, err := d.open(d.url(t))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(db.close)
			if err := db.backend.Migrate(t.Context()); err != nil {
				t.Fatal(err)
			}
			bad, good := &yekbar.Message{Topic: "bad"}, &yekbar.Message{Topic: "good", OrderingKey: "good"}
			if err := db.add(t.Context(), true, bad, good); err != nil {
				t.Fatal(err)
			}
			table := "yekbar_outbox_messages"
			if d.name == "PostgreSQL" {
				table = "yekbar.outbox_messages"
			}
			if err := db.exec(t.Context(), "UPDATE "+table+" SET headers = '{}' WHERE topic = 'bad'"); err != nil {
				t.Fatal(err)
			}
			p := &sink{counts: map[string]int{}}
			run(t, db, p, outbox.RelayConfig{})
			q := db.queue()
			await.True(t, time.Minute, "one sent, one dead", func() bool {
				s, err := q.Stats(t.Context())
				return err == nil && s.Dead == 1 && s.Waiting == 0 && p.total() == 1
			})
			for row, err := range q.Rows(t.Context(), outboxtable.Filter{}) {
				if err != nil || row.Message.ID != bad.ID || row.Unreadable == nil || len(row.Errors) != 1 {
					t.Errorf("the dead row is %+v, %v", row, err)
				}
			}
		})
	}
}
