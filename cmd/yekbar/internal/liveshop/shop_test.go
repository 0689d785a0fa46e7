package liveshop

import (
	"testing"
	"time"
)

// The program's tests run the shop. These look at what takes hours, or must never happen.

func open(t *testing.T) *Shop {
	t.Helper()
	s, err := Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func (s *Shop) exec(t *testing.T, statement string, args ...any) {
	t.Helper()
	if _, err := s.db.ExecContext(t.Context(), statement, args...); err != nil {
		t.Fatal(err)
	}
}

func TestTheVerdictFindsWhatHappenedTwice(t *testing.T) {
	s := open(t)
	s.exec(t, `INSERT INTO journal (order_id, step) VALUES ('a', 'taken'), ('a', 'taken'), ('a', 'paid'), ('b', 'taken')`)
	for _, call := range [][2]string{{"key 1", "a"}, {"key 1", "a"}, {"key 2", "b"}, {"key 3", "b"}} {
		s.provider.book(call[0], bill{Order: call[1]})
	}
	if got, err := s.Verdict(t.Context()); err != nil || got != "a was taken twice. b was charged twice, with two keys." {
		t.Error(got, err)
	}
}

func TestOldRowsAreDeleted(t *testing.T) {
	s := open(t)
	for _, n := range []int{unclearOrder, firstOrders} {
		if err := s.order(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		s.exec(t, `INSERT INTO journal (order_id, step) VALUES (?, 'taken')`, orderID(n))
		s.provider.book(orderID(n), bill{Order: orderID(n)})
	}
	for _, test := range []struct {
		before time.Duration
		want   [3]int // rows of the journal, links, payments; an order also has links for its keys
	}{{-time.Hour, [3]int{2, 6, 2}}, {time.Hour, [3]int{1, 0, 1}}} {
		if err := s.tidy(t.Context(), time.Now().Add(test.before)); err != nil {
			t.Fatal(err)
		}
		got := [3]int{2: len(s.provider.payments)}
		err := s.db.QueryRowContext(t.Context(), `SELECT (SELECT COUNT(*) FROM journal), (SELECT COUNT(*) FROM yekbar_message_links)`).Scan(&got[0], &got[1])
		if err != nil || got != test.want {
			t.Errorf("%v from now: got %v, want %v; error: %v", test.before, got, test.want, err)
		}
	}
}
