package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/memtest"
	"github.com/yekbar-go/yekbar/internal/storage/outboxtable"
	"github.com/yekbar-go/yekbar/outbox"
	"github.com/yekbar-go/yekbar/store/memstore"
)

// all returns the rows of a store's outbox.
func all(t *testing.T, s *memtest.Store) []*outboxtable.Row {
	t.Helper()
	var rows []*outboxtable.Row
	for row, err := range s.OutboxQueue().Rows(t.Context(), outboxtable.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		rows = append(rows, row)
	}
	return rows
}

func ids(rows []*outboxtable.Row) []string {
	var ids []string
	for _, row := range rows {
		ids = append(ids, row.Message.ID)
	}
	return ids
}

// A handler that runs again gives its messages the same IDs. No two messages have
// the same one.
func TestDerivedIDs(t *testing.T) {
	fail := true
	s := memtest.New()
	box, err := outbox.New(s, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var tried [][]string
	handle := func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) error {
		var got []string
		for _, out := range []*yekbar.Message{
			{Topic: "a", OrderingKey: "k"}, {Topic: "a", OrderingKey: "k"}, {Topic: "a", Type: "x", OrderingKey: "k"}, {Topic: "ak"}, {Topic: "a", Type: "k"},
		} {
			if err := box.Add(ctx, tx, out); err != nil {
				return err
			}
			if out.Source != "in%20ventory" {
				t.Errorf("the source is %q", out.Source)
			}
			got = append(got, out.ID)
		}
		tried = append(tried, got)
		if fail {
			return errors.New("fails")
		}
		return nil
	}
	c, err := yekbar.NewConsumer("in ventory", s, handle, yekbar.Config{})
	if err != nil {
		t.Fatal(err)
	}
	first, second := &yekbar.Message{ID: "m-1", Source: "/shop"}, &yekbar.Message{ID: "m-2", Source: "/shop"}
	if _, err := c.Process(t.Context(), first); err == nil {
		t.Fatal("no error")
	}
	fail = false
	for _, m := range []*yekbar.Message{first, second} {
		if _, err := c.Process(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	if !slices.Equal(tried[0], tried[1]) {
		t.Errorf("the first attempt gave %q, the second %q", tried[0], tried[1])
	}
	seen := map[string]bool{}
	for _, id := range ids(all(t, s)) {
		if seen[id] || len(id) != 36 || id[14] != '8' {
			t.Errorf("the ID %q was given twice, or is no UUID of version 8", id)
		}
		seen[id] = true
	}
	if len(seen) != 10 {
		t.Errorf("%d messages, want 10", len(seen))
	}
}

// In a batch an ID depends on the message that caused it, and not on the rest of
// the batch.
func TestDerivedIDsInABatch(t *testing.T) {
	made := map[string]string{}
	run := func(ms ...*yekbar.Message) {
		s := memtest.New()
		box, err := outbox.New(s, outbox.Config{})
		if err != nil {
			t.Fatal(err)
		}
		c, err := yekbar.NewBatchConsumer("inventory", s, func(ctx context.Context, tx *memstore.Tx, ms []*yekbar.Message) error {
			for _, m := range ms {
				out := &yekbar.Message{Topic: "a"}
				if err := box.Add(yekbar.WithCause(ctx, yekbar.Cause{Message: m}), tx, out); err != nil {
					return err
				}
				key := m.ID
				if old, ok := made[key]; ok && len(old) == len(out.ID) && old[14] != '8' {
					t.Errorf("not derived: %q", old)
				}
				made[key] = out.ID
			}
			return nil
		}, yekbar.Config{})
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range c.ProcessBatch(t.Context(), ms) {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
	}
	run(&yekbar.Message{ID: "m-1"}, &yekbar.Message{ID: "m-2"})
	if made["m-1"] == made["m-2"] || made["m-1"][14] != '8' {
		t.Errorf("%v", made)
	}
}

func TestIDsOutsideAHandler(t *testing.T) {
	l := newLab(t)
	l.add("k", "k")
	got := ids(all(t, l.store))
	if len(got) != 2 || got[0] == got[1] || got[0][14] != '7' || got[0] > got[1][:8]+"~" {
		t.Errorf("%q", got)
	}
}

func TestAddRefusesWrongMessages(t *testing.T) {
	l := newLab(t)
	small, err := outbox.New(l.store, outbox.Config{MaxSize: 3, Source: "/shop"})
	if err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*yekbar.Message{
		"nil": nil, "no topic": {}, "too large": {Topic: "t", Payload: []byte("1234")}, "no identity": {Topic: "t", Source: "a b"},
	} {
		tx := l.begin()
		if err := small.Add(t.Context(), tx, m); err == nil {
			t.Errorf("%s: no error", name)
		}
		if err := tx.Rollback(); err != nil {
			t.Fatal(err)
		}
		if err := small.Add(t.Context(), tx, &yekbar.Message{Topic: "t"}); !errors.Is(err, yekbar.ErrTxDone) {
			t.Errorf("after the end: %v", err)
		}
	}
	if _, err := outbox.New(l.store, outbox.Config{Source: "a b"}); err == nil {
		t.Error("New accepted a source with a space")
	}
}

func TestRepeatsGetTheirReplyAgain(t *testing.T) {
	s := memtest.New()
	box, err := outbox.New(s, outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	handled := 0
	r, err := outbox.NewReplier("quotes", s, func(ctx context.Context, tx *memstore.Tx, m *yekbar.Message) ([]byte, error) {
		handled++
		return fmt.Appendf(nil, "answer %d", handled), nil
	}, yekbar.Config{}, box, func(request *yekbar.Message, result []byte) *yekbar.Message {
		return &yekbar.Message{Topic: request.Header.Get("reply-to"), Subject: request.ID, Payload: result}
	})
	if err != nil {
		t.Fatal(err)
	}
	request := func(id string) *yekbar.Message {
		return &yekbar.Message{ID: id, Header: yekbar.Header{{Name: "reply-to", Value: []byte("inbox.7")}}}
	}
	for range 2 {
		if _, err := r.Process(t.Context(), request("m-1")); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range r.ProcessBatch(t.Context(), []*yekbar.Message{request("m-1"), request("m-2")}) {
		if b.Err != nil {
			t.Fatal(b.Err)
		}
	}
	rows := all(t, s)
	if len(rows) != 4 || handled != 2 {
		t.Fatalf("%d replies, handled %d", len(rows), handled)
	}
	resent := map[string]bool{}
	for i, row := range rows {
		m, first := row.Message, rows[0].Message
		if mark := m.Header.Get("yekbar-resend"); resent[mark] || (mark == "") != (i == 0 || m.Subject == "m-2") {
			t.Errorf("reply %d has the resend mark %q", i, mark)
		} else if mark != "" {
			resent[mark] = true
		}
		if m.Subject == "m-1" && (m.ID != first.ID || string(m.Payload) != "answer 1" || m.Topic != "inbox.7" || m.Source != "quotes") {
			t.Errorf("a reply is %+v", m)
		}
		if m.Subject == "m-2" && (m.ID == first.ID || string(m.Payload) != "answer 2") {
			t.Errorf("a reply is %+v", m)
		}
	}
}

func TestRoutes(t *testing.T) {
	for _, c := range []struct {
		pattern string
		match   []string
		not     []string
	}{
		{"orders", []string{"orders"}, []string{"order", "orders.x", ""}},
		{"orders.*", []string{"orders.a"}, []string{"orders", "orders.", "orders.a.b", "orders.a."}},
		{"orders.>", []string{"orders.a", "orders.a.b"}, []string{"orders", "orders."}},
		{"*.accepted", []string{"orders.accepted"}, []string{"accepted", ".accepted", "orders.x"}},
		{">", []string{"orders", "a.b"}, []string{""}},
	} {
		for topics, want := range map[*[]string]bool{&c.match: true, &c.not: false} {
			for _, topic := range *topics {
				p, other := &recorder{}, &recorder{}
				l := newLab(t)
				stop := l.relay(other, outbox.RelayConfig{Routes: []outbox.Route{{Pattern: c.pattern, To: p}}})
				tx := l.begin()
				if topic == "" {
					stop()
					continue
				}
				if err := l.box.Add(t.Context(), tx, &yekbar.Message{Topic: topic}); err != nil {
					t.Fatal(err)
				}
				l.commit(tx)
				l.drain(10e9)
				stop()
				if got := len(p.payloads()) == 1; got != want {
					t.Errorf("the pattern %q and the topic %q: %v, want %v", c.pattern, topic, got, want)
				}
			}
		}
	}
	for _, bad := range []string{"", "a..b", ">.a", "a*", "a.>b"} {
		if _, err := outbox.NewRelay(memtest.New(), nil, outbox.RelayConfig{Routes: []outbox.Route{{Pattern: bad, To: &recorder{}}}}); err == nil {
			t.Errorf("NewRelay accepted the pattern %q", bad)
		}
	}
}
