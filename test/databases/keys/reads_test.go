package keys_test

import (
	"context"
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"modernc.org/sqlite"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/internal/storage/sqlvalue"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

func init() { //nolint:gochecknoinits // the driver has no other place for functions
	sqlite.MustRegisterDeterministicScalarFunction("hash_key", 1, func(_ *sqlite.FunctionContext, args []driver.Value) (driver.Value, error) {
		return sqlvalue.HashKey(args[0].(string)), nil
	})
}

const (
	many  = 6000 // messages of a shape
	limit = 8    // of a call of TakeDue
	calls = 9    // from the sixth on, PostgreSQL may use a generic plan
	// mostReads is how many rows, index entries or, for SQLite, pages a usual call may read.
	mostReads = 600
)

const ownKey = "CONCAT('k', i)"

// shapes are tables in which only the messages named "go" may be taken.
var shapes = []struct {
	name    string
	batches []batch
	each    int // how many messages each call gets
}{
	{"a key each", []batch{{"go", many, ownKey, old}}, limit},
	{"three for each key", []batch{{"go", many, "CONCAT('k', i - i % 3)", old}}, limit},
	{"a long line for each key", []batch{{"go", many, "CONCAT('k', i - i % 600)", old}}, limit},
	{"one key", []batch{{"go", many, "'k'", old}}, 1},
	{"behind a head that is not due", []batch{{"head", 1, "'h'", notDue}, {"waits", many, "'h'", oldest}, {"go", many, ownKey, old}}, limit},
	{"behind many dead heads", []batch{{"head", many / 2, "CONCAT('h', i)", dead}, {"waits", many / 2, "CONCAT('h', i)", oldest}, {"go", 100, ownKey, old}}, limit},
	{"unordered behind ordered", []batch{{"head", 1, "'h'", dead}, {"waits", many, "'h'", oldest}, {"go", 100, "", old}}, limit},
	{"all are blocked", []batch{{"head", many / 2, "CONCAT('h', i)", notDue}, {"waits", many / 2, "CONCAT('h', i)", oldest}}, 0},
	{"nothing is due", []batch{{"later", many, ownKey, notDue}}, 0},
}

// TestReadsDontGrowWithKeys counts what TakeDue and HeldKeys read. Unlike a time, that is
// the same on a busy machine. Short tests have the shapes with blocked messages in front.
func TestReadsDontGrowWithKeys(t *testing.T) {
	for _, store := range []string{"pgxstore", "pq", "mysql", "MySQL", "modernc"} {
		for _, statistics := range []string{"none", "new", "old", "generic plans"} {
			if statistics == "generic plans" && store != "pgxstore" {
				continue
			}
			for _, shape := range shapes {
				t.Run(store+"/"+statistics+"/"+shape.name, func(t *testing.T) {
					if store == "pq" || store == "MySQL" || statistics != "none" || shape.name != "behind many dead heads" {
						servers.Long(t)
					}
					t.Parallel()
					s := newCountingSite(t, store, statistics)
					s.fill(false, shape.batches...)
					if statistics == "new" {
						s.analyze()
					}
					s.drain(shape.each)
					s.readKeys()
				})
			}
		}
	}
}

// newCountingSite returns a site in which reads works. It has one connection, because
// the counters are those of a session.
func newCountingSite(t *testing.T, store, statistics string) *site {
	s := newSite(t, store, 1)
	s.readSoFar() // skips the test if the server can't count
	if s.dialect == schema.PostgreSQL {
		s.exec("ALTER TABLE {held_messages} SET (autovacuum_enabled = off)")
	}
	switch statistics {
	case "generic plans":
		s.exec("SET plan_cache_mode = force_generic_plan")
	case "old": // they know only dead messages of another consumer
		s.fillFor("other", false, batch{"other", 1000, "'other'", dead})
		s.analyze()
	}
	return s
}

func (s *site) number(query string) (n int) {
	must.Succeed(s, s.db.QueryRowContext(s.Context(), query).Scan(&n))
	return n
}

// reads returns how much the database reads while do runs.
func (s *site) reads(do func()) int {
	before := s.readSoFar()
	do()
	return s.readSoFar() - before
}

func (s *site) readSoFar() int { return drivers.Reads(s, s.dialect, s.db, schema.HeldMessages) }

// drain takes messages and deletes them, as a worker does.
func (s *site) drain(each int) {
	var reads []int
	last := map[string]int64{}
	for range calls {
		var ids []string
		reads = append(reads, s.reads(func() {
			keys := map[string]bool{}
			for _, h := range s.takeAllDue() {
				key := h.Message.OrderingKey
				if !strings.HasPrefix(h.MessageID, "go-") || h.Ordered && (keys[key] || h.Position < last[key]) {
					s.Errorf("TakeDue returned %s, which must wait", h.MessageID)
				}
				keys[key], last[key], ids = true, h.Position, append(ids, fmt.Sprint(h.Position))
			}
		}))
		if len(ids) != each {
			s.Fatalf("call %d of TakeDue returned %d messages, want %d", len(reads), len(ids), each)
		}
		if each > 0 {
			s.exec("DELETE FROM {held_messages} WHERE position IN (" + strings.Join(ids, ", ") + ")")
		}
	}
	// The first call passes the blocked messages, and on a slow machine a later one does so again.
	s.Log("TakeDue read", reads)
	if slices.Sorted(slices.Values(reads))[calls/2] > mostReads {
		s.Errorf("the calls of TakeDue read %d, want at most %d for most of them", reads, mostReads)
	}
}

// takeAllDue repeats TakeDue until a call has finished its search. A call stops searching after 5 s,
// and returns the messages found so far. On a busy machine, this test's tables can take that long.
func (s *site) takeAllDue() (taken []*yekbar.HeldMessage) {
	for range calls {
		began := time.Now()
		hs, err := s.backend.TakeDue(s.Context(), consumer, limit-len(taken), time.Hour)
		must.Succeed(s, err)
		taken = append(taken, hs...)
		if time.Since(began) < 5*time.Second {
			break
		}
	}
	return taken
}

// readKeys reads the held keys as a worker does.
func (s *site) readKeys() {
	for _, f := range []storage.KeyFilter{{Among: []string{"k", "h", "k3000", "h1", "missing"}}, {Limit: 10}} {
		var keys []string
		reads := s.reads(func() {
			var err error
			keys, err = s.backend.HeldKeys(s.Context(), consumer, f)
			must.Succeed(s, err)
		})
		most := mostReads
		if f.Limit > 0 && s.dialect == schema.MariaDB { // its statistics decide whether it reads the waiting messages of these keys
			most += many
		}
		if len(keys) == 0 || len(keys) > len(f.Among)+f.Limit || reads > most {
			s.Errorf("HeldKeys with %+v returned %d keys and read %d, want some of them and at most %d", f, len(keys), reads, most)
		}
	}
}

// TestOneMessageIsFoundByItsID performs effects of a backlog that the statistics don't know.
// PostgreSQL then takes the index of due messages for as good as the primary key.
func TestOneMessageIsFoundByItsID(t *testing.T) {
	for _, store := range []string{"pgxstore", "pq", "mysql", "modernc"} {
		for _, statistics := range []string{"none", "old"} {
			t.Run(store+"/"+statistics, func(t *testing.T) {
				t.Parallel()
				s := newCountingSite(t, store, statistics)
				s.fill(true, batch{"go", 2 * mostReads, ownKey, old})
				hs, err := s.backend.TakeDue(s.Context(), consumer, calls, time.Hour)
				if len(hs) != calls {
					t.Fatalf("TakeDue returned %d messages and %v, want %d", len(hs), err, calls)
				}
				for _, h := range hs {
					reads := s.reads(func() {
						_, _, err := s.backend.BeginCall(s.Context(), consumer, h.MessageID, h.Version, 0)
						must.Succeed(s, err)
						_, err = s.store.Attempt(s.Context(), []yekbar.Claim{{Consumer: consumer, MessageID: h.MessageID, FromParked: true}},
							func(context.Context, any, []int) error { return nil })
						must.Succeed(s, err)
					})
					if reads > mostReads {
						t.Fatalf("performing %s read %d, want at most %d", h.MessageID, reads, mostReads)
					}
				}
				if left := s.number("SELECT count(*) FROM " + schema.Names{}.Table(s.dialect, schema.HeldMessages) + " WHERE state = 'parked'"); left != 2*mostReads-calls {
					t.Errorf("%d messages are left, want %d", left, 2*mostReads-calls)
				}
			})
		}
	}
}
