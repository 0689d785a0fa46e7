package keys_test

import (
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/records/headstart"
	"github.com/yekbar-go/yekbar/internal/storage"
	"github.com/yekbar-go/yekbar/store/schema"
	"github.com/yekbar-go/yekbar/test/harness/await"
	"github.com/yekbar-go/yekbar/test/harness/drivers"
	"github.com/yekbar-go/yekbar/test/harness/servers"
)

// leaveLeftovers leases and deletes 100,000 messages while another session holds a snapshot.
func (s *site) leaveLeftovers() {
	report, err := s.another().BeginTx(s.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	must.Succeed(s, err)
	s.Cleanup(func() { _ = report.Rollback() })
	must.Succeed(s, report.QueryRowContext(s.Context(), "SELECT count(*) FROM numbers").Scan(new(int)))

	s.fill(false, batch{"done", 100_000, "", old})
	s.exec("UPDATE {held_messages} SET due_at = due_at + INTERVAL '45' SECOND")
	s.exec("DELETE FROM {held_messages}")
}

// newBufferSite returns a site in which buffers works. InnoDB counts the pages of all sessions
// together, so it gets a server that no other test uses.
func newBufferSite(t *testing.T, store string) *site {
	if store == "pgxstore" {
		return newCountingSite(t, store, "none")
	}

	servers.Long(t)
	d := drivers.Named(t, store)
	server := d.Start(t, servers.Options{})
	return newSQLSite(t, d.On(server.NewDatabase), 1)
}

// buffers returns how many pages the database visits while do runs.
func (s *site) buffers(do func()) int {
	soFar := func() (n int) {
		if s.dialect == schema.MariaDB {
			must.Succeed(s, s.db.QueryRowContext(s.Context(), "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_read_requests'").Scan(new(string), &n))
			return n
		}
		s.exec("SELECT pg_stat_force_next_flush()")
		return s.number("SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit FROM pg_statio_user_tables WHERE relname = 'held_messages'")
	}

	before := soFar()
	do()
	return soFar() - before
}

func (s *site) park(consumer, id, key string, delay time.Duration) {
	must.Get(s.backend.Hold(s.Context(), &yekbar.HeldMessage{
		Consumer: consumer, MessageID: id, State: yekbar.StateParked, Reason: yekbar.ReasonPlanned,
		Delay: delay, Ordered: key != "", Message: yekbar.Message{OrderingKey: key},
	}, storage.AnyVersion))
}

func (s *site) take(n int) (ids []string) {
	for _, h := range must.Get(s.backend.TakeDue(s.Context(), consumer, n, time.Hour)) {
		ids = append(ids, h.MessageID)
	}
	return ids
}

func TestLooksSkipWhatAnOldSnapshotKeeps(t *testing.T) {
	for _, store := range []string{"pgxstore", "mysql", "MySQL"} {
		t.Run(store, func(t *testing.T) {
			s := newBufferSite(t, store)
			s.leaveLeftovers()

			wantCheap := func(what string, do func()) {
				var visited []int
				for range 9 {
					visited = append(visited, s.buffers(do))
				}
				t.Log(what, "visited", visited)
				if slices.Min(visited) > 100 {
					t.Errorf("%s visited %d buffers, want at most 100 after the first calls", what, visited)
				}
			}
			wantCheap("TakeDue", func() { s.take(limit) })

			s.park(consumer, "new", "", 0)
			await.True(t, time.Minute, "a new message is taken", func() bool { return len(s.take(limit)) == 1 })
			wantCheap("TakeDue with Tally", func() {
				s.take(limit)
				parked := must.Get(s.backend.Tally(t.Context(), yekbar.HeldFilter{Consumer: consumer, State: yekbar.StateParked, Limit: 10}, 10))
				if parked.Count != 1 {
					t.Errorf("Tally counted %d messages, want 1", parked.Count)
				}
			})

			if !testing.Short() { // it waits for the next look from the oldest
				s.park(consumer, "late", "", -time.Minute)
				await.True(t, time.Minute, "a late commit is taken", func() bool { return len(s.take(limit)) == 1 })
			}

			if s.dialect == schema.PostgreSQL {
				s.backend.ExpectHeadStarts(consumer)
				wantCheap("TakeDue with head starts", func() { s.take(limit) })
			}
		})
	}
}

func TestHeadStartsAreFoundBehindBlockedMessages(t *testing.T) {
	for _, store := range []string{"pgxstore", "pq", "mysql", "MySQL", "modernc"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, store, 1)
			s.fill(false, batch{"head", 1, "'h'", dead}, batch{"waits", many, "'h'", old})
			s.park(consumer, "waits-too", "h", 0)
			s.take(limit)
			s.backend.ExpectHeadStarts(consumer)

			s.park(consumer, "flood", "", 0)
			s.park(consumer, "busy", "k", -headstart.Short)
			s.park(consumer, "behind-busy", "k", -headstart.Long)
			s.park(consumer, "quiet", "", -headstart.Long)

			// On a slow machine, a call may end while it passes the blocked messages again.
			var got []string
			await.True(t, time.Minute, "three messages are taken", func() bool {
				got = append(got, s.take(1)...)
				return len(got) == 3
			})
			s.exec("DELETE FROM {held_messages} WHERE message_id = 'busy'")
			await.True(t, time.Minute, "the key's next message is taken", func() bool {
				got = append(got, s.take(limit)...)
				return len(got) > 3
			})

			if want := []string{"quiet", "busy", "flood", "behind-busy"}; !slices.Equal(got, want) {
				t.Errorf("TakeDue returned %q, want %q", got, want)
			}
		})
	}
}
