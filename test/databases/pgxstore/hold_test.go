package pgxstore_test

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
)

// A held message is the same after it was stored and read.
func TestPgxStoreHeldMessageSurvives(t *testing.T) {
	eachMode(t, func(t *testing.T, s *shop) {
		h := heldTea()
		if held, err := whole.Backend(s.store).Hold(t.Context(), h, storage.AnyVersion); !held || err != nil {
			t.Fatal(held, err)
		}
		var id, source, kind, subject, topic, key, at, header, errs, state, reason string
		var payload, raw, fingerprint []byte
		var due time.Time
		var attempts int
		if err := s.observer.QueryRow(t.Context(), `SELECT event_id, event_source, event_type, event_subject, topic, ordering_key, event_time, headers, errors, state, reason,
			payload, raw, fingerprint, due_at, attempts FROM yekbar.held_messages`).Scan(&id, &source, &kind, &subject, &topic, &key, &at, &header, &errs, &state, &reason,
			&payload, &raw, &fingerprint, &due, &attempts); err != nil {
			t.Fatal(err)
		}
		text := func(s string) string {
			d, err := sqlvalue.DecodeText(s)
			if err != nil {
				t.Error(err)
			}
			return d
		}
		m := h.Message
		if text(id) != m.ID || text(source) != m.Source || text(kind) != m.Type || text(subject) != m.Subject || text(topic) != m.Topic || text(key) != m.OrderingKey {
			t.Errorf("attributes: %q %q %q %q %q %q", id, source, kind, subject, topic, key)
		}
		if gotHeader, err := sqlvalue.DecodeHeader(header); err != nil || !reflect.DeepEqual(gotHeader, m.Header) {
			t.Errorf("headers: %v, %v", gotHeader, err)
		}
		if gotErrs, err := sqlvalue.DecodeErrors(errs); err != nil || !reflect.DeepEqual(gotErrs, h.Errors) {
			t.Errorf("errors: %v, %v", gotErrs, err)
		}
		if gotAt, err := time.Parse(time.RFC3339Nano, at); err != nil || !gotAt.Equal(m.Time) {
			t.Errorf("time: %v, %v", gotAt, err)
		}
		if !bytes.Equal(payload, m.Payload) || !bytes.Equal(raw, h.Raw) || !bytes.Equal(fingerprint, h.Fingerprint) || time.Until(due).Round(time.Hour) != h.Delay ||
			attempts != 3 || state != "parked" || reason != h.Reason {
			t.Errorf("%x %x %x %v %d %s %s", payload, raw, fingerprint, due, attempts, state, reason)
		}
		take := shopClaim("m-1")
		take[0].FromParked = true
		if got, err := s.store.Attempt(t.Context(), take, takeOne); err != nil || !got[0].Fresh {
			t.Errorf("claim of the parked message: %+v, %v", got, err)
		}
		if s.number("SELECT count(*) FROM yekbar.held_messages") != 0 {
			t.Error("the message was applied, but is still held")
		}
		take[0].MessageID = "never parked"
		if got, err := s.store.Attempt(t.Context(), take, takeOne); err != nil || got[0].Fresh || got[0].State != "" {
			t.Errorf("claim of a message that was never parked: %+v, %v", got, err)
		}
		s.wantStored(1)
	})
}

// Two ordering keys have 30,000 parked messages each, and the table has no
// statistics. TakeDue returns the first of each key. It passes the others once, in
// its search for messages without an order, and looks for the predecessor of none.
func TestPgxStoreTakeDueBehindManySuccessors(t *testing.T) {
	t.Parallel()
	s := newCountingShop(t)
	ctx := t.Context()
	s.exec("ALTER TABLE yekbar.held_messages SET (autovacuum_enabled = off)")
	s.exec(`INSERT INTO yekbar.held_messages (consumer_name, message_id, state, reason, attempts, errors, due_at, topic, ordering_key, ordered, key_hash,
    event_id, event_source, event_type, event_subject, headers)
  SELECT 'shop', 'm-' || g, 'parked', 'behind-key', 0, '[]', clock_timestamp(), 't', g % 2, true, decode(md5((g % 2)::text), 'hex'), '', '', '', '', '[]'
  FROM generate_series(1, 60000) g`)
	for i := range 10 { // from the sixth call on, PostgreSQL may use a generic plan
		before := s.rowsRead("held_messages")
		hs, err := whole.Backend(s.store).TakeDue(ctx, "shop", 10, time.Hour)
		if err != nil || len(hs) != 2 {
			t.Fatalf("call %d: %d messages, %v; want the first of each key", i, len(hs), err)
		}
		if n := s.rowsRead("held_messages") - before; n > 60_100 {
			t.Errorf("call %d: PostgreSQL read %d rows, want each of 60,000 at most once", i, n)
		}
		for j, h := range hs {
			if want := fmt.Sprintf("m-%d", 2*i+j+1); h.MessageID != want {
				t.Errorf("call %d: message %q, want %q", i, h.MessageID, want)
			}
			s.exec("DELETE FROM yekbar.held_messages WHERE consumer_name = 'shop' AND message_id = '" + h.MessageID + "'")
		}
	}
	if keys, err := whole.Backend(s.store).HeldKeys(ctx, "shop", storage.KeyFilter{}); err != nil || len(keys) != 2 {
		t.Errorf("held keys %q, %v", keys, err)
	}
}
