package doctor

import (
	"database/sql"
	"time"

	"github.com/yekbar-go/yekbar/internal/operator/operate"
	"github.com/yekbar-go/yekbar/internal/text/words"
	"github.com/yekbar-go/yekbar/store/schema"
)

const (
	// oldMessage is how long a message may wait in the outbox before that is
	// reported.
	oldMessage = time.Minute
	// oldRowVersions is how many versions of deleted or changed rows the outbox table may have
	// before that is reported. Each look at the table reads them, until VACUUM removes them.
	oldRowVersions = 100_000
)

// outbox checks whether messages of the outbox are sent.
func (e *examination) outbox() {
	s, err := operate.CountOutbox(e.ctx, e.backend.OutboxQueue(), operate.StatusOptions{Exact: e.Exact}.OutboxLimit())
	if err != nil {
		e.unreadable("outbox", err)
		return
	}
	const startRelay = "run yekbar relay --to URL, or outbox.Relay in one of your programs"
	oldest, backlog := time.Duration(s.Oldest), waiting(s.Waiting, s.MoreWaiting)
	age := oldest.Round(time.Second)
	switch {
	case s.Stuck() && oldest < operate.WakeWithin && e.scaledToZero():
		e.ok("outbox", "%s for a service that is scaled to zero, the oldest for %v", backlog, age)
	case s.Waiting > 0 && s.Relays == 0 && oldest > oldMessage:
		e.add("outbox", Problem, startRelay, "no relay runs, and %s, the oldest for %v", backlog, age)
	case s.Waiting > 0 && s.Relays == 0:
		e.add("outbox", Warning, startRelay, "no relay runs, and %s", backlog)
	case oldest > oldMessage:
		e.add("outbox", Warning, "read the relays' logs and yekbar outbox list: a destination may be down, or an ordering key may wait for an earlier message",
			"%s, the oldest for %v; ordering keys blocked: %s, relays: %d", backlog, age, words.Count(s.HeldKeys, s.MoreHeldKeys), s.Relays)
	case s.Retrying > 0:
		e.ok("outbox", "%s; failed ones that are tried again later: %s, relays: %d", backlog, words.Count(s.Retrying, s.MoreRetrying), s.Relays)
	default:
		e.ok("outbox", "%s; scheduled for later: %s, relays: %d", backlog, words.Count(s.Scheduled, s.MoreScheduled), s.Relays)
	}
	if s.Dead > 0 {
		e.add("outbox", Warning, "see why with yekbar outbox list --state dead. When the cause is gone, run yekbar outbox retry --all --reason TEXT. To give messages up, use yekbar outbox discard",
			"dead messages: %s; they are not sent until a person decides", words.Count(s.Dead, s.MoreDead))
	}
	if e.Dialect == schema.PostgreSQL {
		e.outboxVacuum()
	}
}

// scaledToZero reports whether any consumer is scaled to zero. It ignores errors, because the check
// of the consumers reports them.
func (e *examination) scaledToZero() bool {
	o, err := operate.New(e.Store)
	if err != nil {
		return false
	}
	_, all, now, _ := o.Consumers(e.ctx, operate.StatusOptions{})
	atZero, _ := o.ScaledToZero(e.ctx, now, all)
	return len(atZero) > 0
}

func waiting(n int64, more bool) string {
	if n == 1 {
		return "1 message waits"
	}
	return words.Count(n, more) + " messages wait"
}

// outboxVacuum checks whether VACUUM removes the rows of sent messages fast enough.
func (e *examination) outboxVacuum() {
	var dead int64
	var vacuumed sql.NullTime
	err := e.SQL.QueryRowContext(e.ctx, `SELECT n_dead_tup, greatest(last_vacuum, last_autovacuum)
		FROM pg_catalog.pg_stat_user_tables
		WHERE schemaname = $1 AND relname = $2`, e.Names.SchemaName(), schema.OutboxMessages).Scan(&dead, &vacuumed)
	if err != nil {
		e.failed("outbox", err)
		return
	}
	e.judge(dead > oldRowVersions, "outbox", Warning, vacuumMend+e.Names.Table(e.Dialect, schema.OutboxMessages),
		"about %d old row versions in its table wait for VACUUM; last VACUUM: %s", dead, vacuumText(vacuumed))
}
