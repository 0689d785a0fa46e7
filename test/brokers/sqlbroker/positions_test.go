package sqlbroker_test

import (
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/broker/sqlbroker"
	"github.com/yekbar-go/yekbar/test/harness/brokersuite"
)

func TestPositionsAndRewind(t *testing.T) {
	t.Parallel()
	forEachDriver(t, func(t *testing.T, d driver) {
		b, db := d.newQueues(t)
		publish(t, b, "other", 2)
		s := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Keep: time.Hour})
		position := func() string {
			p, err := s.Positions(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return p["orders"]
		}
		if at := position(); at != "" {
			t.Errorf("without rows: %q", at)
		}
		publish(t, b, "orders", 5) // positions 3 to 7
		ds := brokersuite.Receive(t, s, 5)
		for _, i := range []int{0, 2, 1, 4} {
			if err := ds[i].Ack(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if at := position(); at != "6" {
			t.Errorf("all but the fourth are acknowledged: %q", at)
		}
		<-time.After(3 * time.Millisecond) // SQLite's clock counts whole milliseconds, and m-4 must be acknowledged last
		if err := ds[3].Ack(t.Context()); err != nil {
			t.Fatal(err)
		}
		if at := position(); at != "8" {
			t.Errorf("all are acknowledged: %q", at)
		}
		acknowledged := func(from string, limit int) (ids []string) {
			for m, err := range s.Acknowledged(t.Context(), map[string]string{"orders": from}, limit) {
				if err != nil {
					t.Fatal(err)
				}
				ids = append(ids, m.ID)
			}
			return ids
		}
		if got := acknowledged("", 100); len(got) != 5 || got[0] != "m-4" {
			t.Errorf("acknowledged: %q", got)
		}
		if got := acknowledged("", 2); !slices.Contains(got, "m-4") || len(got) != 2 {
			t.Errorf("the last two: %q", got)
		}
		if got := acknowledged("6", 100); len(got) != 2 || !slices.Contains(got, "m-5") {
			t.Errorf("from position 6: %q", got)
		}
		brokersuite.CheckWatermark(t, s, ds[4])
		wantNoDelivery(t, s, "all are acknowledged")
		if err := s.Rewind(t.Context(), map[string]string{"orders": "5"}); err != nil {
			t.Fatal(err)
		}
		for i, delivery := range brokersuite.Receive(t, s, 3) {
			if id := brokersuite.ID(t, delivery); id != []string{"m-3", "m-4", "m-5"}[i] {
				t.Errorf("%q was delivered again", id)
			}
			if n, again := delivery.Attempt(); n != 2 || !again {
				t.Errorf("attempt %d, %v", n, again)
			}
			if err := delivery.Ack(t.Context()); err != nil {
				t.Error(err)
			}
		}
		wantNoDelivery(t, s, "acknowledged again")

		// Old messages of this queue are deleted. Rows of other queues stay.
		pruning := newSource(t, b, sqlbroker.SourceConfig{Queue: "orders", Keep: 100 * time.Millisecond})
		for end := time.Now().Add(time.Minute); queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()) != 2; {
			if time.Now().After(end) {
				t.Fatal("no message was deleted")
			}
			wantNoDelivery(t, pruning, "all are acknowledged")
		}

		plain := newSource(t, b, sqlbroker.SourceConfig{Queue: "other"})
		if err := plain.Rewind(t.Context(), map[string]string{"other": "1"}); err == nil {
			t.Error("Rewind without Keep: no error")
		}
		for _, delivery := range brokersuite.Receive(t, plain, 2) {
			if err := delivery.Ack(t.Context()); err != nil {
				t.Error(err)
			}
		}
		if n := queryInt(t, db, "SELECT COUNT(*) FROM "+d.table()); n != 0 {
			t.Errorf("without Keep %d rows are left", n)
		}
	})
}
