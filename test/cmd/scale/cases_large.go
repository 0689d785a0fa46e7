package main

import (
	"fmt"
	"time"

	"github.com/yekbar-go/yekbar"
	"github.com/yekbar-go/yekbar/internal/probe/whole"
	"github.com/yekbar-go/yekbar/internal/run/wait"
	"github.com/yekbar-go/yekbar/store/schema"
)

// This file has the cases about large tables. SQL fills them, because messages would take hours.

const day = 24 * 60 * 60 // in seconds

func pruneTrials() []trial {
	return append(inTwoSizes(pgxStore, 300_000, measurePruning), inTwoSizes(mariaDBStore, 300_000, measurePruning)...)
}

// measurePruning has claims of 31 days, with random IDs. Those of the first day have expired.
func measurePruning(s *site, claims int) {
	table, consumers := s.table(schema.ProcessedMessages), s.table(schema.Consumers)
	s.exec(fmt.Sprintf(`INSERT INTO %s (consumer_name, message_id, state, processed_at)
		SELECT 'consumer0', MD5(CONCAT(seq)), 'applied', %s
		FROM %s`, table, s.ago(fmt.Sprintf("%d * (1 - 1e0 * seq / %d)", 31*day, claims)), s.series(claims)))
	s.exec(fmt.Sprintf(`INSERT INTO %s (consumer_name, first_seen, watermark, prunable_watermark)
		VALUES ('consumer0', %s, %s, %[3]s)`, consumers, s.ago(365*day), s.ago(30*day)))
	s.analyze(table)
	s.row.add("claims", claims)

	pass := s.count("pass", func() {
		r := s.start(replicaConfig{Consumers: 1})
		deadline := time.Now().Add(longestWait)
		for s.number("SELECT COUNT(*) FROM "+consumers+" WHERE pass_watermark IS NOT NULL AND prune_after IS NULL") == 0 {
			if !wait.For(s.ctx, time.Second) || time.Now().After(deadline) {
				s.Fatal("the pass did not end")
			}
		}
		s.check(r.Terminate())
	})
	s.addCost(" of a pass", pass, 1)

	rest := s.count("rest", func() {
		s.start(replicaConfig{Consumers: 1})
		s.pause(65 * time.Second)
	})
	s.addCost(" after it", rest, 1)
}

func snapshotTrials() []trial { return inTwoSizes(pgxStore, 100_000, measureSnapshot) }

func measureSnapshot(s *site, effects int) {
	// Each effect is planned, leased and finished. The snapshot keeps both versions of its row.
	table := s.table(schema.HeldMessages)
	s.keepOpen("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ", "SELECT COUNT(*) FROM "+table)
	s.hold(effects, "'effect0', 'parked', 'planned', "+s.ago(fmt.Sprintf("120 + (%d - seq) * 0.02", effects)))
	s.exec("UPDATE " + table + " SET due_at = due_at + INTERVAL '45 s'")
	s.exec("DELETE FROM " + table)
	s.analyze(table)
	s.row.add("finished effects", effects)

	looks := s.size(150)
	looking := s.count("TakeDue", func() {
		for range looks {
			_, err := whole.Backend(s.direct).TakeDue(s.ctx, "effect0", 16, time.Minute)
			s.check(err)
			wait.For(s.ctx, 200*time.Millisecond)
		}
	})
	s.row.add("buffers a TakeDue", looking.buffers/float64(looks))

	r := s.start(replicaConfig{Consumers: 1, Effects: 1, Rate: 5, Plans: true})
	var got outcome
	used := s.count("service", func() { got = r.load(30 * time.Second) })
	s.addCost(" a message", used, float64(got.Messages.Count))
	s.row.add("p99 of calls", got.Calls)
}

func deadTrials() []trial {
	return append(inTwoSizes(pgxStore, 300_000, measureDeadCount), inTwoSizes(mariaDBStore, 300_000, measureDeadCount)...)
}

// measureDeadCount asks as a worker does for its figures. A third of the messages are dead, but
// those belong to another consumer.
func measureDeadCount(s *site, held int) {
	s.hold(held, `CONCAT('consumer', seq % 3), CASE seq % 3 WHEN 1 THEN 'dead' ELSE 'parked' END, 'attempts',
		CASE WHEN seq % 3 <> 1 THEN `+s.ago(-day)+" END")
	s.analyze(s.table(schema.HeldMessages))
	s.row.add("held messages", held)

	const limit = 10_001
	tally := func() {
		_, err := whole.Backend(s.direct).Tally(s.ctx, yekbar.HeldFilter{Consumer: "consumer0", State: yekbar.StateDead, Limit: limit}, limit)
		s.check(err)
	}
	tally() // the first call also sets up its connection
	s.addCost("", s.count("count", tally), 1)
}

// hold inserts n held messages. values has their consumer, state, reason and due time, in SQL.
func (s *site) hold(n int, values string) {
	s.exec(fmt.Sprintf(`INSERT INTO %s (consumer_name, state, reason, due_at, message_id, attempts, errors,
			topic, ordering_key, event_id, event_source, event_type, event_subject, headers, payload)
		SELECT %s, CONCAT('m', 1000000000 + seq), 0, '[]', '', '', '', '', '', '', '[]', '%s'
		FROM %s`, s.table(schema.HeldMessages), values, payload, s.series(n)))
}

func (s *site) table(name string) string {
	_, dialect, names := whole.SQLOf(s.direct).Database()
	return names.Table(dialect, name)
}

// series returns a table whose column seq has the numbers from 1 to n.
func (s *site) series(n int) string {
	if s.store == mariaDBStore {
		return fmt.Sprint("seq_1_to_", n)
	}
	return fmt.Sprintf("generate_series(1, %d) AS seq", n)
}

// ago returns a time in SQL. seconds is a number or an expression.
func (s *site) ago(seconds any) string {
	if s.store == mariaDBStore {
		return fmt.Sprintf("UTC_TIMESTAMP(6) - INTERVAL (%v) SECOND", seconds)
	}
	return fmt.Sprintf("now() - (%v) * INTERVAL '1 s'", seconds)
}

func (s *site) analyze(table string) {
	if s.store == mariaDBStore {
		s.exec("ANALYZE TABLE " + table)
		return
	}
	s.exec("VACUUM ANALYZE " + table)
}
