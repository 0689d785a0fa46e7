package sqlstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"
)

// The first transaction loses its connection, so the server may keep its locks.
// The next one must end it there. If that one's connection is dead too, as in an
// outage of the network, the one after it must try again.
func TestOrphansAreEnded(t *testing.T) {
	closed := errors.New("conn closed")
	for name, test := range map[string]struct {
		lostAt     string // the text that never gets an answer
		handlerErr error
		refusal    error // the error of the first try to end the orphan
		tries      int   // wanted
	}{
		"lost at COMMIT":                   {"COMMIT", nil, nil, 1},
		"lost before COMMIT":               {"ROLLBACK", closed, nil, 1},
		"the next connection is dead too":  {"COMMIT", nil, closed, 2},
		"the server refuses to end others": {"COMMIT", nil, stateError("42501"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, f, _ := guardedFake(t, PostgreSQL)
			isEnd := func(text string) bool { return strings.Contains(text, "pg_terminate_backend") }
			lost, refused := false, false
			f.fail = func(text string) error {
				switch {
				case text == test.lostAt && !lost:
					lost = true
					return closed
				case isEnd(text) && !refused:
					refused = true
					return test.refusal
				}
				return nil
			}
			if err := s.InTx(t.Context(), func(context.Context, *sql.Tx) error { return test.handlerErr }); err == nil {
				t.Fatal("the first transaction has no error")
			}
			for range 3 {
				if err := s.InTx(t.Context(), func(context.Context, *sql.Tx) error { return nil }); err != nil {
					t.Errorf("a later transaction: %v", err)
				}
			}
			if tries := len(slices.DeleteFunc(f.sent(), func(text string) bool { return !isEnd(text) })); tries != test.tries {
				t.Errorf("the store tried %d times to end the orphan, want %d", tries, test.tries)
			}
		})
	}
}

// A restarted server gives a lost connection's ID to another client. So the store kills a
// connection only if it has the same address.
func TestOnlyOwnOrphansAreKilled(t *testing.T) {
	for host, want := range map[string]bool{"127.0.0.1:1": true, "127.0.0.1:2": false, "": false} {
		s, f, _ := guardedFake(t, MariaDB)
		s.orphans.add(orphan{id: 8, host: host})
		if err := s.InTx(t.Context(), func(context.Context, *sql.Tx) error { return nil }); err != nil {
			t.Error(err)
		}
		if killed := slices.Contains(f.sent(), "KILL CONNECTION 8"); killed != want || len(s.orphans.take()) > 0 {
			t.Errorf("address %q: killed %v, want %v and no further try", host, killed, want)
		}
	}
}
