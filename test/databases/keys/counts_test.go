package keys_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/must"
	"github.com/yekbar-go/yekbar/internal/storage"
)

// TestCountsDontGrowWithTheTable has one consumer with only parked messages, and one with only
// dead ones. Statistics make PostgreSQL expect that each has both.
func TestCountsDontGrowWithTheTable(t *testing.T) {
	for _, c := range []struct{ store, statistics string }{
		{"pgxstore", "none"}, {"pgxstore", "old"}, {"pgxstore", "new"}, {"pgxstore", "generic plans"},
		{"pq", "new"}, {"mysql", "new"}, {"modernc", "new"},
	} {
		t.Run(c.store+"/"+c.statistics, func(t *testing.T) {
			t.Parallel()
			s := newCountingSite(t, c.store, c.statistics)
			for range 20 {
				s.fillFor("broken", false, batch{"dead", many / 20, "", dead})
				s.fill(false, batch{"later", many / 20, "", notDue})
			}
			if c.statistics == "new" || c.statistics == "generic plans" {
				s.analyze()
			}

			const sample = 50
			counts := map[yekbar.HeldFilter]int{
				{Consumer: consumer, State: yekbar.StateDead, Limit: sample}:   0,
				{Consumer: consumer, State: yekbar.StateParked, Limit: sample}: sample,
				{Consumer: "broken", State: yekbar.StateDead, Limit: sample}:   sample,
				{Consumer: "broken", State: yekbar.StateParked, Limit: sample}: 0,
			}
			for f, want := range counts {
				s.wantFewReads(fmt.Sprintf("Tally of %+v", f), func() { s.wantTally(f, want) })
				if f.State == yekbar.StateDead {
					s.wantFewReads(fmt.Sprintf("the lists of %+v", f), func() { s.wantListed(f, want) })
				}
			}
			s.wantFewReads("all counts together", func() {
				var all sync.WaitGroup
				for f, want := range counts {
					all.Go(func() { s.wantTally(f, want) })
				}
				all.Wait()
			})
		})
	}
}

func (s *site) wantFewReads(what string, do func()) {
	if reads := s.reads(do); reads > mostReads {
		s.Errorf("%s read %d, want at most %d", what, reads, mostReads)
	}
}

func (s *site) wantTally(f yekbar.HeldFilter, want int) {
	got, err := s.backend.Tally(s.Context(), f, f.Limit)
	if err != nil || got.Count != int64(want) || got.Reasons["planned"] != int64(want) {
		s.Errorf("Tally of %+v returned %+v and %v, want %d messages", f, got, err, want)
	}
}

func (s *site) wantListed(f yekbar.HeldFilter, want int) {
	heads, whole := 0, 0
	for _, err := range s.backend.Heads(s.Context(), storage.HeadFilter{HeldFilter: f}) {
		must.Succeed(s, err)
		heads++
	}
	for _, err := range s.backend.Held(s.Context(), f) {
		must.Succeed(s, err)
		whole++
	}
	if heads != want || whole != want {
		s.Errorf("%+v lists %d heads and %d messages, want %d", f, heads, whole, want)
	}
}

func TestTheOutboxGaugeStopsAtItsLimit(t *testing.T) {
	t.Parallel()
	s := newCountingSite(t, "pgxstore", "none")
	s.exec("ALTER TABLE {outbox_messages} SET (autovacuum_enabled = off)")
	s.exec(`INSERT INTO {outbox_messages} (lane, state, topic, ordering_key, event_id, event_source, event_type, event_subject, headers)
SELECT 0, 'dead', 'orders', '', i, '', '', '', '[]' FROM generate_series(1, 20000) i`)

	const limit = 200
	stats, err := s.backend.OutboxQueue().StatsUpTo(s.Context(), limit)
	must.Succeed(s, err)

	s.exec("SELECT pg_stat_force_next_flush()")
	reads := s.number("SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'outbox_messages'")
	if stats.Dead != limit || reads > mostReads {
		t.Errorf("it counted %d dead rows and read %d, want %d and at most %d", stats.Dead, reads, limit, mostReads)
	}
}
